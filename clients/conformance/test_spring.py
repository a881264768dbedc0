"""The Java package in Spring Boot, with JPA, MyBatis and a @RabbitListener. A variant's tests share a JVM."""

import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from itertools import count
from typing import Any
from uuid import uuid4

import pytest

from servers import Broker
from signatures import sign_push
from spring_service import PROJECT, SpringService, check_listener, new_database, running
from variants_java import jdbc_url

on_servers = pytest.mark.servers
QUEUE = f"spring-{uuid4().hex[:12]}"
# The listener's orders have smaller numbers.
ORDERS = count(1000)
MANAGERS = ["jpa", "jdbc"]
AFTER_COMMIT = ["after-listener", "after-callback"]
SERIALIZABLE = 8


@pytest.fixture(
    scope="module",
    params=[
        pytest.param(("boot3", "mysql"), marks=pytest.mark.full),
        pytest.param(("boot2", "mysql"), marks=pytest.mark.full),
        pytest.param(("boot4", "mysql"), marks=pytest.mark.full),
        pytest.param(("boot4", "postgres"), marks=pytest.mark.full),
    ],
    ids="-".join,
)
def spring(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[SpringService]:
    variant, kind = request.param
    with ExitStack() as cleanup:
        broker = Broker()
        cleanup.callback(broker.connection.close)
        cleanup.callback(broker.delete, QUEUE, [QUEUE, f"{QUEUE}-dead"])
        settings = {
            "spring.profiles.active": "rabbit",
            "orders.queue": QUEUE,
            # Spring Boot does not decode the virtual host, whose default is "/".
            "spring.rabbitmq.addresses": broker.url.removesuffix("/%2f"),
            "spring.rabbitmq.listener.simple.retry.max-interval": "3s",
            "spring.jackson.property-naming-strategy": "SNAKE_CASE",
            # With this setting, nothing commits a write that follows the transaction.
            "spring.datasource.hikari.auto-commit": "false",
            # The listeners would starve if each needed a second connection.
            "spring.datasource.hikari.maximum-pool-size": "3",
            "spring.rabbitmq.listener.simple.concurrency": "3",
        }
        yield cleanup.enter_context(running(variant, kind, tmp_path_factory.mktemp(variant), settings))


@pytest.fixture
def event_id() -> str:
    return uuid4().hex


def payloads(spring: SpringService, event_id: str) -> list[Any]:
    rows = spring.database.rows(f"SELECT CONCAT(payload, '') FROM outbox_event WHERE event_id = '{event_id}'")
    return [json.loads(text) for (text,) in rows]


def awarded(spring: SpringService, order: int) -> bool:
    return bool(spring.database.rows(f"SELECT 1 FROM award WHERE id = {order}"))


def insert_marker(key: str) -> str:
    return f"INSERT INTO consumed_operation (consumer_name, business_key) VALUES ('points', '{key}')"


def push(spring: SpringService, path: str, event_id: str, payload: object, headers: dict[str, str]) -> int:
    body = json.dumps(payload)
    usual = {"Content-Type": "application/json", "Consign-Event-Type": "Pushed"}
    return spring.post(path, body.encode(), sign_push(spring.secret, event_id, body, usual | headers))[0]


def test_spring_service_builds() -> None:
    PROJECT.check()


@on_servers
def test_inbox_without_a_name_is_refused_with_the_name_that_keeps_its_markers(spring: SpringService) -> None:
    assert "set consign.consumer=application " in spring.check("unnamed-inbox")["error"]


@on_servers
def test_configured_store_writes_with_the_applications_mapper(spring: SpringService, event_id: str) -> None:
    assert spring.check("emit", id=event_id, isConstructed=False) == {"value": event_id}
    assert payloads(spring, event_id) == [{"order_id": 1, "shipped_on": "2030-01-02"}]


@on_servers
def test_pushed_message_is_read_with_the_applications_mapper(spring: SpringService, event_id: str) -> None:
    assert push(spring, "/events", event_id, {"order_id": 7}, {}) == 204
    assert payloads(spring, event_id) == [7]


@on_servers
def test_generic_payload_is_read_through_a_named_subclass(spring: SpringService, event_id: str) -> None:
    headers = {"Consign-Event-Type": "PushedList"}

    assert push(spring, "/events", event_id, {"data": [{"order_id": 7}]}, headers) == 204
    assert payloads(spring, event_id) == [7]


@on_servers
def test_hook_selects_the_tenants_database_for_the_marker_and_the_effect(
    spring: SpringService, event_id: str
) -> None:
    order = next(ORDERS)
    markers = f"SELECT 1 FROM consumed_operation WHERE event_id = '{event_id}' AND comparison_version IS NULL"

    with new_database("mysql" if spring.database.is_mysql else "postgres") as database:
        spring.check("add-tenant", name="b", url=jdbc_url(database.url))
        for tenant, status in (("unknown", 422), ("b", 204), ("b", 204)):
            headers = {"Consign-Headers": json.dumps({"X-Tenant": tenant})}
            assert push(spring, "/tenant-events", event_id, order, headers) == status

        assert (database.rows("SELECT id FROM award"), database.rows(markers)) == ([(order,)], [(1,)])
    assert (awarded(spring, order), spring.database.rows(markers)) == (False, [])


@on_servers
def test_only_a_plain_listener_emits_for_a_jpa_callback(spring: SpringService, event_id: str) -> None:
    assert spring.check("post-update", id=event_id, isPlainListener=False) == {}
    assert spring.check("post-update", id=event_id, isPlainListener=True) == {"value": event_id}
    assert payloads(spring, event_id) == [{}]


@on_servers
def test_constructed_store_keeps_jackson_3_or_names_the_alternative(
    spring: SpringService, event_id: str
) -> None:
    outcome = spring.check("emit", id=event_id, isConstructed=True)

    if spring.variant == "boot4":
        assert payloads(spring, event_id) == [{"orderId": 1, "shippedOn": "2030-01-02"}]
    else:
        assert "Jackson2Codec" in outcome["error"]


@on_servers
def test_configured_codec_works_without_a_mapper_bean(spring: SpringService) -> None:
    assert spring.check("without-mapper") == {"orderId": 1, "shippedOn": "2030-01-02"}


@on_servers
def test_applications_own_beans_replace_the_configured_ones(spring: SpringService) -> None:
    assert spring.check("own-beans") == [["store"], ["inbox"]]


@on_servers
@pytest.mark.parametrize("manager", MANAGERS)
def test_event_from_a_before_commit_listener_is_stored(
    spring: SpringService, event_id: str, manager: str
) -> None:
    spring.check("phase", id=event_id, manager=manager, hook="before-listener", through="method")

    assert (payloads(spring, event_id), spring.logged(event_id)) == ([{}], [])


@on_servers
@pytest.mark.parametrize("through", ["nothing", "method"])
@pytest.mark.parametrize("hook", AFTER_COMMIT)
@pytest.mark.parametrize("manager", MANAGERS)
def test_event_after_the_commit_is_refused(
    spring: SpringService, event_id: str, manager: str, hook: str, through: str
) -> None:
    outcome = spring.check("phase", id=event_id, manager=manager, hook=hook, through=through)

    assert "plain @EventListener" in outcome["error"]
    assert payloads(spring, event_id) == []


@on_servers
@pytest.mark.parametrize("hook", AFTER_COMMIT)
@pytest.mark.parametrize("manager", MANAGERS)
def test_event_after_the_commit_is_logged_where_it_cannot_be_refused(
    spring: SpringService, event_id: str, manager: str, hook: str
) -> None:
    spring.check("phase", id=event_id, manager=manager, hook=hook, through="methods")

    assert payloads(spring, event_id) == []
    assert len(spring.logged("ERROR", event_id, "plain @EventListener")) == 1


@on_servers
@pytest.mark.parametrize("through", ["new", "once"])
@pytest.mark.parametrize("hook", AFTER_COMMIT)
@pytest.mark.parametrize("manager", MANAGERS)
def test_event_in_a_new_transaction_after_the_commit_is_stored(
    spring: SpringService, event_id: str, manager: str, hook: str, through: str
) -> None:
    spring.check("phase", id=event_id, manager=manager, hook=hook, through=through)

    assert (payloads(spring, event_id), spring.logged(event_id)) == ([{}], [])


@on_servers
def test_event_needs_a_transaction_of_its_own_data_source(spring: SpringService, event_id: str) -> None:
    refused = spring.check("second-data-source", id=event_id, inItsTransaction=False)

    assert "DataSource has no transaction" in refused["error"]
    assert spring.check("second-data-source", id=event_id, inItsTransaction=True) == {"value": event_id}
    assert payloads(spring, event_id) == [{}]


@on_servers
def test_once_in_a_transaction_of_another_data_source_is_reported(
    spring: SpringService, event_id: str
) -> None:
    assert spring.check("once-on-second-data-source", name=event_id) == {"value": True}
    assert spring.logged("WARN", event_id, "another DataSource")


@on_servers
def test_store_accepts_a_transaction_aware_proxy(spring: SpringService, event_id: str) -> None:
    assert spring.check("proxied-data-source", id=event_id) == {"value": event_id}
    assert payloads(spring, event_id) == [{}]


@on_servers
def test_handlers_isolation_level_is_applied_or_reported_once(spring: SpringService) -> None:
    assert spring.check("isolation", id=uuid4(), isDefined=True) == SERIALIZABLE
    assert spring.logged("Counter.increment") == []

    for _ in range(2):
        assert 0 < spring.check("isolation", id=uuid4(), isDefined=False) < SERIALIZABLE
    assert len(spring.logged("WARN", "Counter.increment", "withIsolation")) == 1


@on_servers
def test_handle_in_a_transaction_is_reported(spring: SpringService, event_id: str) -> None:
    assert spring.check("handle-in-transaction", id=event_id) == {"value": "APPLIED"}
    assert spring.logged("WARN", event_id, "once()")


@on_servers
def test_helper_fails_for_an_entity_that_cannot_be_flushed(spring: SpringService) -> None:
    order = next(ORDERS)
    assert spring.check("deliver", types="jpa", order=order) == [{"value": "APPLIED"}]
    spring.database.execute(f"INSERT INTO award VALUES ({order})")

    (outcome,) = spring.check("deliver", types="jpa", order=order)

    assert "duplicate" in outcome["error"].lower()


@on_servers
def test_helper_fails_for_a_mybatis_batch_that_the_database_refuses(spring: SpringService) -> None:
    (outcome,) = spring.check("deliver", types="batch", order=0)

    assert "check constraint" in outcome["error"].lower()


@on_servers
def test_helper_fails_for_each_handler_that_leaves_the_transaction_rollback_only(
    spring: SpringService,
) -> None:
    outcomes = spring.check("deliver", types="rollback-only,nothing,rollback-only", order=0)

    assert [list(outcome) for outcome in outcomes] == [["error"], ["value"], ["error"]]


@on_servers
def test_once_throws_the_failure_of_a_flush_and_keeps_the_caller_from_committing(
    spring: SpringService,
) -> None:
    key, order = uuid4().hex, next(ORDERS)
    spring.database.execute(f"INSERT INTO award VALUES ({order})")

    call, commit = spring.check("joined-entity", key=key, order=order)

    assert "duplicate" in call["error"].lower()
    assert "UnexpectedRollbackException" in commit["error"]
    assert spring.database.rows(f"SELECT 1 FROM consumed_operation WHERE business_key = '{key}'") == []


@on_servers
def test_once_throws_the_failure_of_a_mybatis_batch(spring: SpringService) -> None:
    assert "check constraint" in spring.check("joined-batch", key=uuid4().hex)["error"].lower()


@on_servers
def test_retry_in_a_failed_transaction_is_not_taken_for_partly_applied(spring: SpringService) -> None:
    assert "already rollback-only" in spring.check("retry-in-transaction", key=uuid4().hex)["error"]


@on_servers
def test_once_finds_a_marker_that_is_newer_than_the_joined_transactions_snapshot(
    spring: SpringService,
) -> None:
    key, order, database = uuid4().hex, next(ORDERS), spring.database

    with ThreadPoolExecutor() as threads, database.holding(f"INSERT INTO award VALUES ({order})"):
        outcome = threads.submit(spring.check, "joined", key=key, order=order)
        spring.processes.until("the caller's write", lambda: database.waiting("INSERT INTO award%"), 1)
        database.execute(insert_marker(key))

    assert (outcome.result(), awarded(spring, order)) == ({"value": False}, True)


@on_servers
def test_once_does_not_hide_a_deadlock_that_undid_the_callers_changes(spring: SpringService) -> None:
    """See "Locks Set by Different SQL Statements in InnoDB" in MySQL's manual, on duplicate keys."""
    key, orders, database = uuid4().hex, [next(ORDERS), next(ORDERS)], spring.database

    with ThreadPoolExecutor() as threads, database.holding(insert_marker(key)):
        calls = [threads.submit(spring.check, "joined", key=key, order=order) for order in orders]
        spring.processes.until("both markers", lambda: database.waiting("%INSERT INTO consumed%"), 2)

    succeeded = ["value" in call.result() for call in calls]
    assert [awarded(spring, order) for order in orders] == succeeded
    assert sorted(succeeded) == [not database.is_mysql, True]


@on_servers
def test_rabbit_listener_survives_an_outage_and_dead_letters_a_poison_message(spring: SpringService) -> None:
    broker = Broker()
    with broker.connection:
        spring.processes.until("the listeners", lambda: broker.counts(QUEUE), (3, 0))

        check_listener(
            spring,
            lambda event_id, body: broker.publish("", QUEUE, event_id, body),
            lambda: broker.take(f"{QUEUE}-dead"),
        )
