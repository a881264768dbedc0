"""Mistakes with psycopg's connections. These tests run only on PostgreSQL."""

from collections.abc import Callable, Iterator
from contextlib import nullcontext, suppress
from typing import Any

import psycopg
import pytest
from consign_outbox.psycopg import Inbox, emit
from consign_outbox.testing import assert_emitted, deliver
from psycopg.sql import SQL

from sales import NOTHING, ONCE, SCHEMA, URL, Sale, engine

Connection = psycopg.Connection[Any]


@pytest.fixture
def connection() -> Iterator[Connection]:
    with psycopg.connect(URL.set(drivername="postgresql").render_as_string(hide_password=False)) as opened:
        yield opened


def inbox_for(connection: Connection, handler: Callable[[Connection, Any], object], **options: Any) -> Inbox:
    inbox = Inbox("billing", lambda: nullcontext(connection), schema=SCHEMA, **options)
    inbox.handler("Sold", key="{id}")(handler)
    # Only the first attempt checks the account's privileges, and sends BEGIN and COMMIT by themselves.
    with suppress(RuntimeError):
        inbox.once(Sale().id, lambda _: None)
    return inbox


def raise_rollback(_: Connection) -> None:
    raise psycopg.Rollback


ENDINGS: dict[str, Callable[[Connection], object]] = {
    "commit": lambda connection: connection.commit(),
    "rollback": lambda connection: connection.rollback(),
    "Rollback": raise_rollback,
    "text": lambda connection: connection.execute("END"),
    "composed": lambda connection: connection.cursor().execute(SQL("COMMIT")),
}


@pytest.mark.parametrize("ending", ENDINGS)
def test_handler_that_ends_its_transaction_stores_nothing(connection: Connection, ending: str) -> None:
    sale = Sale()

    def handler(guarded: Connection, _: object) -> None:
        guarded.execute(sale.insert)
        with suppress(RuntimeError):
            ENDINGS[ending](guarded)

    result = inbox_for(connection, handler).handle(*sale.message)

    assert (result.outcome, sale.stored()) == ("failed", NOTHING)
    assert "is refused" in str(result.error)


@pytest.mark.parametrize("ending", ["commit", "rollback"])
def test_connection_of_a_cursor_cannot_end_the_transaction(connection: Connection, ending: str) -> None:
    sale = Sale()
    inbox = inbox_for(connection, lambda each, _: getattr(each.execute(sale.insert).connection, ending)())

    assert isinstance(inbox.handle(*sale.message).error, psycopg.ProgrammingError)
    assert sale.stored() == NOTHING

    connection.execute(sale.insert)
    connection.commit()
    assert sale.stored() == (1, 0)


def test_failed_commit_is_reported_as_itself(connection: Connection) -> None:
    sale = Sale()
    inbox = inbox_for(connection, lambda each, _: each.execute("INSERT INTO seat VALUES (1), (1)"))

    assert isinstance(inbox.handle(*sale.message).error, psycopg.errors.UniqueViolation)
    assert sale.stored() == NOTHING


@pytest.mark.parametrize("isolation", [None, "serializable"])
def test_transaction_has_the_connections_settings(connection: Connection, isolation: str | None) -> None:
    connection.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
    connection.deferrable = True
    sql = "SELECT current_setting('transaction_isolation'), current_setting('transaction_deferrable')"
    seen = list[Any]()
    inbox = inbox_for(connection, lambda each, _: seen.extend(each.execute(sql)), isolation=isolation)

    assert inbox.handle(*Sale().message).outcome == "applied"
    assert seen == [(isolation or "repeatable read", "on")]

    connection.read_only = True
    assert isinstance(inbox.handle(*Sale().message).error, psycopg.errors.ReadOnlySqlTransaction)


@pytest.mark.parametrize("are_standard", ["on", "off"])
def test_key_and_id_are_stored_as_given(connection: Connection, are_standard: str) -> None:
    connection.execute(f"SET standard_conforming_strings = {are_standard}")
    connection.commit()
    key = f"{Sale().id} é😀 \\'; COMMIT; -- %s %(key)s $1 \\"

    assert inbox_for(connection, lambda *_: None).once(key, lambda _: None, event_id=key)

    sql = f"SELECT event_id, fingerprint FROM {SCHEMA}.consumed_operation WHERE business_key = %s"
    assert connection.execute(sql, [key]).fetchall() == [(key, None)] * 2


def test_nested_transaction_is_a_savepoint(connection: Connection) -> None:
    sale = Sale()

    def handler(guarded: Connection, _: object) -> None:
        with guarded.transaction():
            guarded.execute(sale.insert)
            emit(guarded, sale.id, {}, schema=SCHEMA)
        with guarded.transaction(force_rollback=True):
            guarded.execute(sale.insert)

    inbox = inbox_for(connection, handler)

    assert [inbox.handle(*sale.message).outcome for _ in range(2)] == ["applied", "duplicate"]
    assert sale.stored() == ONCE
    assert_emitted(connection, sale.id, schema=SCHEMA)


def test_connection_and_its_cursors_stop_working_when_the_attempt_ends(connection: Connection) -> None:
    sale, kept = Sale(), list[Any]()
    inbox_for(connection, lambda guarded, _: kept.extend([guarded, guarded.cursor()])).handle(*sale.message)

    for index in range(2):
        with pytest.raises(RuntimeError, match="has ended"):
            kept[index].execute(sale.insert)
    assert connection.execute("SELECT 1").fetchone() == (1,)


def test_connection_in_a_transaction_is_refused_because_the_inbox_could_not_commit(
    connection: Connection,
) -> None:
    connection.execute("SELECT 1")

    assert "cannot commit" in str(inbox_for(connection, lambda *_: None).handle(*Sale().message).error)


def test_event_after_the_commit_is_refused(connection: Connection) -> None:
    connection.execute(Sale().insert)
    connection.commit()

    with pytest.raises(RuntimeError, match="no open transaction"):
        emit(connection, "Sold", {}, schema=SCHEMA)


def test_deliver_leaves_constraints_deferred(connection: Connection) -> None:
    with connection.transaction(force_rollback=True):
        assert deliver(connection, inbox_for(connection, lambda *_: None), "Sold", {"id": 1}) == "applied"

        assert connection.execute("INSERT INTO seat VALUES (1), (1)").rowcount == 2


def test_other_connections_are_refused_by_name() -> None:
    other: Any
    with engine.connect() as other, pytest.raises(TypeError, match=r"sqlalchemy\.\S+ is not supported"):
        emit(other, "Sold", {})
