"""An inbox applies a key once, whether it arrives in a push, through `handle` or through `once`."""

import json
from concurrent.futures import ThreadPoolExecutor
from itertools import permutations
from pathlib import Path

import pytest

from cases import on_postgres
from service import NOTHING, ONCE, TYPE, TYPE_BY_ID, Order, Service, encode

pytestmark = pytest.mark.servers

VECTORS = json.loads(Path(__file__).with_name("vectors.json").read_text())
FROM_QUEUE = '{"consign-source":"queue"}'
# The suffix of the name under which each path has its markers.
PATHS = {"direct": ":pushed", "queue": ":pushed", "handle": ""}
OTHER_SUFFIX = {"": ":pushed", ":pushed": ""}


def deliver(service: Service, path: str, order: object) -> str:
    """Returns "ack", "retry", "conflict", or the start of another rejection's reason."""
    if path == "handle":
        result = service.result(order)
        action, reason = result["action"], result.get("reason", "")
    else:
        headers = service.sign(encode(order), forwarded=FROM_QUEUE if path == "queue" else None)
        status, reason = service.push(service.variant.adapters[0], order, headers)
        action = {204: "ack", 422: "reject", 500: "retry"}[status]
    if action != "reject":
        return str(action)
    return "conflict" if "with other content" in reason else str(reason.partition(":")[0])


def fingerprint(service: Service) -> str:
    """Returns the fingerprint of any unchanged order."""
    order = Order()
    assert service.handle(order) == "ack applied"
    return str(service.markers(order.key)[0][2])


def insert(service: Service, order: Order, suffix: str, content: str, version: str = "NULL") -> str:
    """By default, the statement writes a marker as version 0.1.0 of the packages does: without a copy."""
    columns = "consumer_name, business_key, fingerprint, comparison_version"
    table = f"{service.prefix}consumed_operation ({columns})"
    return f"INSERT INTO {table} VALUES ('{service.name}{suffix}', '{order.key}', '{content}', {version})"


def rows(service: Service, order: Order) -> dict[str, str]:
    """Returns the fingerprints of the markers and their copies, by the suffix of their name."""
    table = f"{service.prefix}consumed_operation"
    select = f"SELECT consumer_name, fingerprint FROM {table} WHERE business_key = '{order.key}'"
    return {name.removeprefix(service.name): content for name, content in service.database.rows(select)}


def test_key_is_applied_once_on_any_two_paths(service: Service) -> None:
    for first, second in permutations(PATHS, 2):
        order = Order()

        assert deliver(service, first, order) == "ack"
        assert deliver(service, second, order | {"amount": 101}) == "conflict"
        assert deliver(service, second, order) == "ack"
        assert service.ask("once", key=order.key, payload=order, join=True, after=[]) == {"ran": False}
        assert service.stored(order)[0] == 1, (first, second)


@pytest.mark.only(database="mysql")
def test_markers_need_a_unique_key_but_no_primary_key(service: Service) -> None:
    alter, columns = "ALTER TABLE consumed_operation", "(consumer_name, business_key)"
    service.database.execute(f"{alter} DROP PRIMARY KEY, ADD UNIQUE KEY operation {columns}")
    try:
        for path in PATHS:
            order = Order()

            assert [deliver(service, path, order), deliver(service, path, order)] == ["ack", "ack"]
            assert service.stored(order)[0] == 1, path
    finally:
        service.database.execute(f"{alter} DROP KEY operation, ADD PRIMARY KEY {columns}")


def test_key_that_once_has_applied_without_values_is_a_duplicate(service: Service) -> None:
    for path in PATHS:
        order = Order()
        assert service.ask("once", key=order.key, payload=order, join=False, after=[]) == {"ran": True}

        assert (deliver(service, path, order), service.stored(order)[0]) == ("ack", 1)


def test_event_id_is_one_key_on_both_paths_although_the_push_has_another_id(service: Service) -> None:
    service.ask("create", name=service.name, schema=service.schema, secret=service.secret)
    service.register(TYPE, key="{event_id}")

    def push(order: Order) -> None:
        headers = service.sign(encode(order), forwarded=json.dumps({"consign-event-id": order.key}))
        assert service.push(service.variant.adapters[0], order, headers)[0] == 204

    def handle(order: Order) -> None:
        assert service.handle(order, order.key).startswith("ack")

    for first, second in permutations((push, handle)):
        order = Order()
        first(order)
        second(order)

        assert service.stored(order)[0] == 1, first.__name__


@on_postgres
def test_equal_event_id_proves_no_event_of_another_type(service: Service) -> None:
    for event_type in (TYPE_BY_ID, "Refunded"):
        service.register(event_type, key="{event_id}", fingerprint=None)

    def push(order: Order) -> str:
        forwarded = json.dumps({"consign-event-id": order.key})
        headers = service.sign(encode(order), forwarded=forwarded, event_type=TYPE_BY_ID)
        _, reason, answer = service.request(service.variant.adapters[0], order, headers)
        return "conflict" if "with other content" in reason else answer["Consign-Result"]

    def handle(order: Order, event_type: str) -> str:
        return str(service.result(order, order.key, event_type)["outcome"])

    pushed, handled = Order(), Order()
    expected = ["applied", "conflict", "duplicate"]

    assert [push(pushed), handle(pushed, "Refunded"), handle(pushed, TYPE_BY_ID)] == expected
    assert [handle(handled, "Refunded"), push(handled), handle(handled, "Refunded")] == expected
    assert [service.stored(order)[0] for order in (pushed, handled)] == [1, 1]


@on_postgres
def test_type_is_compared_with_each_marker_that_records_one(service: Service) -> None:
    vector, order = VECTORS["typed_marker"], Order()
    for event_type in (vector["type"], "Refunded"):
        service.register(event_type, key="{event_id}", fingerprint=None)

    def outcomes(key: str) -> list[str]:
        types = (vector["type"], "Refunded")
        return [service.result(vector["payload"].encode(), key, each)["outcome"] for each in types]

    assert outcomes(order.key) == ["applied", "conflict"]
    assert rows(service, order) == {"": vector["stored"], ":pushed": vector["stored"]}
    # Version 0.2.0 compares only these digits, so it still tells a duplicate from another payload.
    assert vector["stored"][:48] == vector["without_type"][:48]

    for name, version, expected in (("without_type", "NULL", "duplicate"), ("of_consumer", "1", "conflict")):
        order = Order()
        service.database.execute(insert(service, order, "", vector[name], version))

        assert outcomes(order.key) == ["duplicate", expected], name


@on_postgres
def test_business_key_that_two_types_share_is_a_duplicate(service: Service) -> None:
    order = Order()
    for event_type in ("Sold", "SoldAgain"):
        service.register(event_type, key="sale:{id}", fingerprint=None, shared_key=True)

    assert service.handle(order, event_type="Sold") == "ack applied"
    assert service.handle(order, event_type="SoldAgain") == "ack duplicate"


def test_marker_of_an_earlier_package_counts_on_the_other_path(service: Service) -> None:
    content = fingerprint(service)
    for path, suffix in PATHS.items():
        order, partial = Order(), Order()
        service.database.execute(insert(service, order, OTHER_SUFFIX[suffix], content))
        service.insert_provisional_marker(partial.key, OTHER_SUFFIX[suffix])

        assert deliver(service, path, partial) == "partly applied"
        assert deliver(service, path, order | {"amount": 101}) == "conflict"
        assert service.stored(order) == service.stored(partial) == (0, 1)

        assert deliver(service, path, order) == "ack"
        assert service.stored(order)[0] == 0
        # The verification looks only under the path's own name.
        assert rows(service, order) == {"": content, ":pushed": content}


def test_earlier_package_finds_a_marker_under_either_name(service: Service) -> None:
    content = fingerprint(service)
    for path in ("direct", "handle"):
        order = Order()

        assert deliver(service, path, order | {"then": "fail"}) == "retry"
        assert (service.stored(order), rows(service, order)) == (NOTHING, {})
        assert deliver(service, path, order) == "ack"
        assert rows(service, order) == {"": content, ":pushed": content}


def test_concurrent_attempt_on_the_other_path_is_awaited(service: Service) -> None:
    content, db = fingerprint(service), service.database
    for path in ("direct", "handle"):
        order = Order()
        marker = insert(service, order, OTHER_SUFFIX[PATHS[path]], content)

        with ThreadPoolExecutor() as threads, db.holding(marker) as other:
            result = threads.submit(deliver, service, path, order)
            service.until("the copy's INSERT", lambda: db.waiting("%INSERT %consumed_operation%"), 1)
            other.commit()

        assert (result.result(), service.stored(order)[0]) == ("ack", 0)


def test_consigns_own_marker_does_not_hide_a_pushed_message(service: Service) -> None:
    for path in ("direct", "queue"):
        order = Order()
        service.database.execute(insert(service, order, "", "other", version="1"))

        assert deliver(service, path, order) == "ack"
        assert (service.stored(order), rows(service, order)[""]) == (ONCE, "other")


def test_own_loop_takes_a_key_of_consigns_consumer_for_a_duplicate(service: Service) -> None:
    order = Order()
    service.database.execute(insert(service, order, "", "content:" + "0" * 56, version="1"))

    assert (deliver(service, "handle", order), service.stored(order)[0]) == ("ack", 0)


def test_push_from_a_queue_writes_nothing_under_the_name_of_consigns_consumer(service: Service) -> None:
    order = Order()
    headers = service.sign(encode(order), forwarded=FROM_QUEUE) | {"Idempotency-Key": "not signed"}

    assert service.push(service.variant.adapters[0], order, headers)[0] == 204
    assert list(rows(service, order)) == [":pushed"]
    assert service.markers(order.key)[0][1] == headers["webhook-id"]


def test_unsigned_header_does_not_reach_the_inbox(service: Service) -> None:
    order = Order()
    headers = service.sign(encode(order)) | {"Consign-Source": "queue"}

    assert service.push(service.variant.adapters[0], order, headers)[0] == 204
    assert set(rows(service, order)) == {"", ":pushed"}


def test_key_is_applied_again_after_its_marker_is_deleted_without_the_copy(service: Service) -> None:
    for path in ("direct", "handle"):
        order = Order()
        assert deliver(service, path, order) == "ack"
        marker = f"consumer_name = '{service.name}{PATHS[path]}' AND business_key = '{order.key}'"
        service.database.execute(f"DELETE FROM {service.prefix}consumed_operation WHERE {marker}")

        assert [deliver(service, path, order) for _ in range(2)] == ["ack"] * 2
        assert service.stored(order) == (2, 1)
