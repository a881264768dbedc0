"""`emit`, and the test helpers."""

import json
import re
import time
from datetime import timedelta
from typing import Any
from uuid import RFC_4122, UUID, uuid4

import pytest

from cases import on_postgres
from service import TYPE, Order, Service

pytestmark = pytest.mark.servers

PAYLOAD = {"text": "é😀 \"quoted\" \\ '%s' :name ? @ $1 \n", "list": [1, 2.5, None, True]}
TRACEPARENT = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"


def emit(service: Service, order: Order, end: str = "commit", **event: object) -> Any:
    return service.ask(
        "emit", sql=order["sql"][0], end=end, **{"type": order["id"], "payload": PAYLOAD, **event}
    )


def events(service: Service, event_type: str) -> list[dict[str, Any]]:
    names = [
        "event_id",
        "aggregate_type",
        "aggregate_id",
        "aggregate_version",
        "status",
        "payload",
        "headers",
    ]
    table = f"{service.prefix}outbox_event"
    rows = service.database.rows(f"SELECT {', '.join(names)} FROM {table} WHERE event_type = '{event_type}'")
    if service.database.is_mysql:
        rows = [(*row[:-2], *(text and json.loads(text) for text in row[-2:])) for row in rows]
    return [dict(zip(names, row, strict=True)) for row in rows]


def test_event_commits_with_the_change(service: Service) -> None:
    order = Order()

    event_id = emit(service, order)["id"]

    unset = dict.fromkeys(["aggregate_type", "aggregate_id", "aggregate_version", "headers"])
    assert events(service, order["id"]) == [
        {"event_id": event_id, "status": "NEW", "payload": PAYLOAD, **unset}
    ]
    assert service.stored(order)[0] == 1


@on_postgres
def test_default_id_is_a_version_7_uuid_with_the_current_time(service: Service) -> None:
    before = time.time_ns() // 1_000_000
    texts = [emit(service, Order())["id"] for _ in range(2)]
    after = time.time_ns() // 1_000_000

    first, second = ids = [UUID(text) for text in texts]
    assert [(str(one), one.variant, one.version) for one in ids] == [(text, RFC_4122, 7) for text in texts]
    assert before <= first.int >> 80 <= second.int >> 80 <= after
    assert first.node != second.node, "the rest is random"


def test_event_rolls_back_with_the_change(service: Service) -> None:
    order = Order()

    assert "rolled back on request" in emit(service, order, "rollback")["error"]
    assert (events(service, order["id"]), service.stored(order)[0]) == ([], 0)


def test_event_has_the_given_columns_and_the_trace_context(service: Service) -> None:
    order = Order()
    columns = {"aggregate_type": "t" * 64, "aggregate_id": "😀" * 128, "aggregate_version": 2**40}

    reply = emit(service, order, "commit", id=order["id"], headers={"tenant": "é"}, traced=True, **columns)

    headers = {"tenant": "é", "traceparent": TRACEPARENT}
    expected = {"event_id": order["id"], "status": "NEW", "payload": PAYLOAD, "headers": headers, **columns}
    assert (reply, events(service, order["id"])) == ({"id": order["id"]}, [expected])


def test_event_has_a_delay_a_routing_key_and_a_business_key(service: Service) -> None:
    order = Order()

    emit(
        service, order, delay_ms=3_600_000, routing_key="eu.orders", business_key=order.key, aggregate_id=None
    )

    columns = "available_at, created_at, route_key, business_key, aggregate_id"
    ((available_at, created_at, *keys),) = service.database.rows(
        f"SELECT {columns} FROM {service.prefix}outbox_event WHERE event_type = '{order['id']}'"
    )
    assert abs(available_at - created_at - timedelta(hours=1)) < timedelta(minutes=1)
    assert keys == ["eu.orders", order.key, None]


@pytest.mark.parametrize("delay_ms", [-1, -2 * 365 * 86_400_000])
def test_due_time_in_the_past_means_now(service: Service, delay_ms: int) -> None:
    order = Order()

    assert "id" in emit(service, order, delay_ms=delay_ms)

    table = f"{service.prefix}outbox_event"
    ((available_at, created_at),) = service.database.rows(
        f"SELECT available_at, created_at FROM {table} WHERE event_type = '{order['id']}'"
    )
    assert abs(available_at - created_at) < timedelta(minutes=1)
    assert service.stored(order)[0] == 1


def test_serialized_json_is_not_encoded_again(service: Service) -> None:
    order, text = Order(), '{"b": 12345678901234567890, "a": "é"}'

    service.ask("emit", sql=order["sql"][0], end="commit", type=order["id"], payload_json=text)

    assert [event["payload"] for event in events(service, order["id"])] == [json.loads(text)]


@on_postgres
def test_invalid_json_and_invalid_delays_are_refused(service: Service) -> None:
    order = Order()

    for text in ("", '{"a": 1', "{} {}", "NaN"):
        reply = service.ask("emit", sql=order["sql"][0], end="commit", type=order["id"], payload_json=text)
        assert "JSON" in reply["error"], text
    assert "delay" in emit(service, order, delay_ms=200 * 365 * 86_400_000)["error"]
    assert events(service, order["id"]) == []


@on_postgres
def test_explicit_trace_context_is_kept(service: Service) -> None:
    order, headers = Order(), {"Traceparent": TRACEPARENT.replace("0af7", "1111")}

    emit(service, order, headers=headers, traced=True)

    assert [event["headers"] for event in events(service, order["id"])] == [headers]


@on_postgres
def test_event_beyond_a_limit_is_refused_before_the_database_sees_it(service: Service) -> None:
    excesses: list[tuple[dict[str, Any], str]] = [
        ({"id": "i" * 65}, "65 characters"),
        ({"type": "t" * 65}, "65 characters"),
        ({"aggregate_type": "t" * 65, "aggregate_id": "1"}, "65 characters"),
        ({"aggregate_id": "a" * 129}, "129 characters"),
        ({"routing_key": "r" * 256}, "256 characters"),
        ({"business_key": "b" * 129}, "129 characters"),
        ({"payload": ["p" * (2**20 - 3)]}, "1048577 bytes"),
        ({"headers": {"h": "v" * 8185}}, "8193 bytes"),
    ]
    for event, reason in excesses:
        assert reason in emit(service, Order(), **event)["error"]


def test_event_outside_a_transaction_is_refused(service: Service) -> None:
    order = Order()

    error = emit(service, order, "autocommit")["error"]

    assert "transaction" in error or "tx is closed" in error
    assert events(service, order["id"]) == []


def emit_many(service: Service, order: Order, many: list[dict[str, Any]], end: str = "commit") -> Any:
    typed = [{"type": order["id"], "payload": PAYLOAD, **event} for event in many]
    return service.ask("emit", sql=order["sql"][0], end=end, events=typed)


def test_many_events_keep_their_order_across_statements(service: Service) -> None:
    order = Order()
    # More rows than one statement takes, and more bytes.
    many: list[dict[str, Any]] = [{"aggregate_id": "a", "aggregate_version": n} for n in range(2_100)]
    many[5] |= {"headers": {"tenant": "é"}}
    many[1_500:1_500] = [{"payload": ["p" * 700_000]}] * 3

    ids = emit_many(service, order, many)["id"]

    rows = service.database.rows(
        f"SELECT event_id, aggregate_version, headers IS NOT NULL FROM {service.prefix}outbox_event "
        f"WHERE event_type = '{order['id']}' ORDER BY sequence"
    )
    assert list(rows) == [
        (event_id, event.get("aggregate_version"), "headers" in event)
        for event_id, event in zip(ids, many, strict=True)
    ]
    assert (emit_many(service, Order(), []), service.stored(order)[0]) == ({"id": []}, 1)


@on_postgres
def test_default_ids_rise_within_a_call_and_from_call_to_call(service: Service) -> None:
    # Without the column `sequence`, the ids order the events of one statement.
    ids = [*emit_many(service, Order(), [{}] * 300)["id"], emit(service, Order())["id"]]
    ids += emit_many(service, Order(), [{}] * 300)["id"]

    assert ids == sorted(set(ids))
    assert {(UUID(text).variant, UUID(text).version) for text in ids} == {(RFC_4122, 7)}
    assert len({UUID(text).int >> 80 for text in ids}) < len(ids), "some ids share a millisecond"


@on_postgres
def test_error_names_the_position_of_an_invalid_event(service: Service) -> None:
    order = Order()

    error = emit_many(service, order, [{}, {}, {}, {"aggregate_id": "a" * 129}, {}])["error"]

    assert re.search("event 3 of the list: .*129 characters", error)
    assert "of the list" not in emit(service, order, aggregate_id="a" * 129)["error"]
    assert events(service, order["id"]) == []


@pytest.mark.only(language="python node go")
def test_each_of_many_events_has_its_own_options(service: Service) -> None:
    order = Order()

    emit_many(service, order, [{}, {"delay_ms": 3_600_000}, {"routing_key": "eu"}, {"business_key": "k"}])

    rows = service.database.rows(
        f"SELECT available_at, created_at, route_key, business_key FROM {service.prefix}outbox_event "
        f"WHERE event_type = '{order['id']}' ORDER BY sequence"
    )
    found = [(round((due - created) / timedelta(hours=1)), *keys) for due, created, *keys in rows]
    assert found == [(0, None, None), (1, None, None), (0, "eu", None), (0, None, "k")]


def test_many_events_have_the_checks_of_one(service: Service) -> None:
    order = Order()

    assert "129 characters" in emit_many(service, order, [{}, {"aggregate_id": "a" * 129}])["error"]
    assert "rolled back on request" in emit_many(service, order, [{}, {}], "rollback")["error"]
    error = emit_many(service, order, [{}, {}], "autocommit")["error"]

    assert "transaction" in error or "tx is closed" in error
    assert events(service, order["id"]) == []


def test_handlers_event_commits_with_its_marker(service: Service) -> None:
    follow_up = uuid4().hex
    order = Order(emit=follow_up)

    assert service.handle(order | {"then": "reject"}) == "reject rejected"
    assert events(service, follow_up) == []
    assert [service.handle(order) for _ in range(2)] == ["ack applied", "ack duplicate"]
    assert len(events(service, follow_up)) == 1


def test_helpers_deliver_twice_find_events_and_commit_nothing(service: Service) -> None:
    follow_up = uuid4().hex
    order = Order(emit=follow_up)
    steps = [
        ({"emitted": follow_up}, "found 0"),
        ({"deliver": TYPE, "payload": order | {"then": "reject"}}, "no account"),
        ({"deliver": TYPE, "payload": order | {"then": "fail"}}, "failed on request"),
        ({"deliver": TYPE, "payload": order}, "applied"),
        ({"deliver": TYPE, "payload": order}, "duplicate"),
        ({"deliver": TYPE, "payload": order | {"amount": 101}}, "other content"),
        ({"emitted": follow_up}, "passed"),
        ({"emitted": follow_up, "payload": {"b": [2], "a": "é"}}, "passed"),
        ({"emitted": follow_up, "payload": {"a": "é"}}, "found 0"),
        ({"deliver": TYPE, "payload": Order(emit=follow_up)}, "applied"),
        ({"emitted": follow_up}, "found 2"),
    ]

    results = service.ask("test", steps=[step for step, _ in steps])

    for (step, expected), result in zip(steps, results, strict=True):
        is_result = expected in ("applied", "duplicate", "passed")
        assert result == expected if is_result else result.startswith("error: ") and expected in result, step
    assert (service.stored(order), events(service, follow_up)) == ((0, 0), [])


@pytest.mark.only(database="postgres")
def test_helpers_fail_where_the_commit_would(service: Service) -> None:
    for order in (
        Order("INSERT INTO seat VALUES (1), (1)"),
        Order(ignore="INSERT INTO account VALUES (1, 0)"),
    ):
        (result,) = service.ask("test", steps=[{"deliver": TYPE, "payload": order}])

        assert result.startswith("error: "), order
