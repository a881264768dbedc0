"""A handler that does not return keeps its marker locked, while consign repeats the push."""

import json
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from service import ONCE, Order, Service

pytestmark = pytest.mark.servers

# crates/cli/tests/chain/operations/pushes.rs checks that `consign status` recognizes this text.
LOCKED = (500, "15", json.loads(Path(__file__).with_name("vectors.json").read_text())["locked_marker"])
ACCEPTED = (204, None, "")
UPDATE_ACCOUNT = "UPDATE account SET points = 1 WHERE id = 1"
# More than any program's pool keeps, so that this many pushes in a row reach each connection in use.
CONNECTIONS_MAX = 11


def push(service: Service, order: object, adapter: str = "") -> tuple[int, str | None, str]:
    status, text, headers = service.request(adapter or service.variant.adapters[0], order)
    return status, headers["Retry-After"], text.strip()


@contextmanager
def stuck_handler(service: Service) -> Iterator[Order]:
    """Gives an order whose handler waits until the block ends, and then succeeds."""
    order, db = Order(UPDATE_ACCOUNT), service.database

    with ThreadPoolExecutor() as threads, db.holding("SELECT 1 FROM account WHERE id = 1 FOR UPDATE"):
        reply = threads.submit(push, service, order)
        service.until("the handler's UPDATE", lambda: db.waiting("UPDATE account%"), 1)
        yield order

    assert reply.result() == ACCEPTED


def insert_marker(service: Service, order: Order, fingerprint: str, *suffixes: str) -> str:
    rows = ", ".join(f"('{service.name}{suffix}', '{order.key}', '{fingerprint}')" for suffix in suffixes)
    table = f"{service.prefix}consumed_operation (consumer_name, business_key, fingerprint)"
    return f"INSERT INTO {table} VALUES {rows}"


def test_stuck_handler_keeps_only_its_own_connection(service: Service) -> None:
    with stuck_handler(service) as order:
        for adapter in service.variant.adapters:
            started = time.monotonic()
            assert push(service, order, adapter) == LOCKED
            # MySQL's own limit is 50 seconds, and a busy machine may stall.
            assert 0.9 < time.monotonic() - started < 20

        assert push(service, Order()) == ACCEPTED

    assert push(service, order) == ACCEPTED
    assert service.stored(order) == ONCE


def test_push_is_applied_after_the_lock_ends_with_a_rollback(service: Service) -> None:
    order = Order()

    with service.database.holding(insert_marker(service, order, "other", ":pushed")):
        assert push(service, order) == LOCKED

    assert push(service, order) == ACCEPTED
    assert service.stored(order) == ONCE


def test_concurrent_pushes_have_one_effect(service: Service) -> None:
    order = Order("DO SLEEP(0.2)" if service.database.is_mysql else "SELECT pg_sleep(0.2)")

    with ThreadPoolExecutor() as threads:
        replies = set(threads.map(lambda _: push(service, order), range(3)))

    assert replies - {LOCKED} == {ACCEPTED}
    assert service.stored(order) == ONCE


@pytest.mark.parametrize("command", ["handle", "once"])
def test_loop_and_once_wait_for_a_concurrent_duplicate(service: Service, command: str) -> None:
    order, alike, db = Order(), Order(), service.database
    assert service.handle(alike) == "ack applied"
    markers = insert_marker(service, order, service.markers(alike.key)[0][2], "", ":pushed")

    def is_duplicate() -> bool:
        if command == "handle":
            return service.handle(order) == "ack duplicate"
        return bool(service.ask("once", key=order.key, payload=order, join=False) == {"ran": False})

    with ThreadPoolExecutor() as threads, db.holding(markers) as other:
        result = threads.submit(is_duplicate)
        service.until("the marker's INSERT", lambda: db.waiting("%INSERT %consumed_operation%"), 1)
        # This push begins to wait later, so a call with the same limit would have failed before it.
        assert push(service, order) == LOCKED
        other.commit()

    assert result.result()


def test_applications_lock_timeout_is_restored(service: Service) -> None:
    if service.database.is_mysql:
        session = "CONNECTION_ID(), ' ', @@innodb_lock_wait_timeout, 's'"
        configure = "SET SESSION innodb_lock_wait_timeout = 777"
    else:
        session = "pg_backend_pid(), ' ', current_setting('lock_timeout')"
        configure = "SET lock_timeout = '777s'"
    default = service.database.rows(f"SELECT CONCAT({session})")[0][0].split()[1]
    configured: set[str] = set()

    def check_connections() -> None:
        """Each handler notes its connection's timeout, and then sets one that is not the server's default."""
        for _ in range(CONNECTIONS_MAX):
            order = Order()
            order["sql"] += [f"INSERT INTO note VALUES ('{order['id']}', CONCAT({session}))", configure]
            assert push(service, order) == ACCEPTED

            connection, timeout = service.notes(order)[0].split()
            assert timeout == ("777s" if connection in configured else default)
            configured.add(connection)

    with stuck_handler(service) as order:
        check_connections()
        assert push(service, order) == LOCKED
        check_connections()

    others = [order, order | {"amount": 101}, Order(then="fail"), Order(then="reject")]
    assert [push(service, other)[0] for other in others] == [204, 422, 500, 422]
    check_connections()
    # Django opens a connection for each request.
    assert len(configured) < CONNECTIONS_MAX or service.variant.library == "django"


def test_lock_timeout_inside_the_handler_is_an_ordinary_failure(service: Service) -> None:
    mysql = "SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1205"
    postgres = "LANGUAGE plpgsql AS 'BEGIN RAISE lock_not_available; END'"
    body, code = (mysql, "1205") if service.database.is_mysql else (postgres, "55P03")
    service.database.execute("DROP PROCEDURE IF EXISTS time_out", f"CREATE PROCEDURE time_out() {body}")

    status, retry_after, text = push(service, Order("CALL time_out()"))

    assert (status, retry_after) == (500, None)
    assert code in text
