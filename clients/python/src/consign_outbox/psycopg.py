"""Events and handlers on psycopg 3's synchronous connections."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Any, Unpack, cast

from psycopg import Connection, Cursor, Rollback
from psycopg.pq import TransactionStatus
from psycopg.rows import tuple_row
from psycopg.sql import Composable

from . import driver
from ._cancel import cancel_event
from ._driver import Driver, Guard, Rows, Values
from ._errors import unsupported
from ._event import Event, EventOptions, insert_event, insert_events
from ._inbox import InboxOptions
from ._pgpool import STAY_ON_PRIMARY, leaves_primary
from ._worker.url import libpq_url

__all__ = ["Inbox", "cancel", "emit", "emit_many"]

Connect = Callable[[], AbstractContextManager[Connection[Any]]]


def emit(
    connection: Connection[Any], event_type: str, payload: object, **options: Unpack[EventOptions]
) -> str:
    """Writes an event with a JSON payload in the connection's open transaction, and returns its id."""
    _require_transaction(connection)
    return insert_event(_STATEMENTS, connection, event_type, payload, options)


def emit_many(
    connection: Connection[Any], events: Iterable[Event], *, schema: str | None = None
) -> list[str]:
    """Like `emit` for many events, which it writes in their order with few statements. Returns their ids."""
    _require_transaction(connection)
    return insert_events(_STATEMENTS, connection, events, schema)


def cancel(connection: Connection[Any], event_id: str, *, schema: str | None = None) -> bool:
    """Cancels a scheduled event and frees its id, in the connection's open transaction.

    Returns false if that is too late, because the event is due or has been tried, or if the id is unknown.
    """
    _require_transaction(connection)
    return cancel_event(_STATEMENTS, connection, event_id, schema)


class Inbox(driver.Inbox[Connection[Any]]):
    """An idempotent consumer, whose handlers take a connection and the payload.

    `name` is that of the `[[consumer]]` in consign's config. `connect` is a pool's `connection` method, or a
    function such as `lambda: psycopg.connect(url)`.
    """

    def __init__(self, name: str, connect: Connect, **options: Unpack[InboxOptions]) -> None:
        if not callable(connect):
            raise unsupported(connect, "a function that gives a psycopg connection, such as pool.connection")
        super().__init__(name, _PsycopgDriver(connect), **options)


class _PsycopgDriver(Driver[Connection[Any]]):
    def __init__(self, connect: Connect) -> None:
        self._connect = connect

    def dialect(self, transaction: Connection[Any]) -> str:
        _check_type(transaction)
        return "postgresql"

    @contextmanager
    def transaction(self) -> Iterator[Connection[Any]]:
        with self._connect() as connection:
            _require_no_transaction(connection)
            with connection.transaction():
                yield connection

    def execute(self, transaction: Connection[Any], sql: str, values: Values) -> int:
        with Cursor(transaction) as cursor:
            return cursor.execute(sql.encode(), values).rowcount

    def query(self, transaction: Connection[Any], sql: str, values: Values) -> Rows:
        with Cursor(transaction, row_factory=tuple_row) as cursor:
            return cursor.execute(sql.encode(), values).fetchall()

    @contextmanager
    def savepoint(self, transaction: Connection[Any]) -> Iterator[None]:
        _require_transaction(transaction)
        with transaction.transaction():
            yield

    @contextmanager
    def guard(self, transaction: Connection[Any], guard: Guard) -> Iterator[Connection[Any]]:
        guarded, factory = _GuardedConnection(transaction, guard), transaction.cursor_factory

        class GuardedCursor(factory):  # type: ignore[valid-type, misc]
            def execute(self, query: object, *arguments: object, **options: object) -> object:
                sql = guarded._check(query)
                cursor = super().execute(query, *arguments, **options)
                if leaves_primary(sql, "postgresql"):
                    transaction.execute(STAY_ON_PRIMARY)
                guard._begin_idle()
                return cursor

            def executemany(self, query: object, *arguments: object, **options: object) -> object:
                guarded._check(query)
                return super().executemany(query, *arguments, **options)

        transaction.cursor_factory = GuardedCursor
        guard._begin_idle()
        try:
            yield cast(Connection[Any], guarded)
        except Rollback:  # psycopg would swallow it at the end of the transaction's block
            guard.refuse("psycopg.Rollback")
        finally:
            transaction.cursor_factory = factory
            guarded._end()

    def _derive_url(self, transaction: Connection[Any], database: str, user: str) -> str:
        return libpq_url(transaction, {})

    def _pool_size(self, transaction: Connection[Any]) -> int | None:
        pool = getattr(self._connect, "__self__", None)
        return getattr(pool, "max_size", None) or None  # 0 is no limit


class _GuardedConnection:
    """Stands for a connection until the attempt ends, when the pool may give the connection to other code."""

    def __init__(self, connection: Connection[Any], guard: Guard) -> None:
        vars(self).update(_connection=connection, _guard=guard)

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        return Connection  # for isinstance()

    def __getattr__(self, name: str) -> Any:
        self._check("")
        return getattr(self._connection, name)

    def __setattr__(self, name: str, value: object) -> None:
        self._check("")
        setattr(self._connection, name, value)

    def commit(self) -> None:
        self._guard.refuse("Connection.commit()")

    def rollback(self) -> None:
        self._guard.refuse("Connection.rollback()")

    def _check(self, query: object) -> str:
        """Returns the text of the query."""
        if self._connection is None:
            raise RuntimeError(
                "the handler's transaction has ended: finish all work before the handler returns"
            )
        if isinstance(query, Composable):
            query = query.as_string(self._connection)
        sql = query.decode(errors="replace") if isinstance(query, bytes) else str(query)
        self._guard.check(sql)
        return sql

    def _end(self) -> None:
        vars(self)["_connection"] = None


# Runs statements in the caller's transaction, and never opens one.
_STATEMENTS = _PsycopgDriver(Connection.connect)


def _check_type(connection: object) -> None:
    if not isinstance(connection, Connection):
        raise unsupported(connection, "psycopg 3's synchronous Connection")


def _require_transaction(connection: Connection[Any]) -> None:
    _check_type(connection)
    # Without autocommit, the next statement would begin a transaction that the caller may never commit.
    if connection.info.transaction_status == TransactionStatus.IDLE:
        raise RuntimeError("the connection has no open transaction: use `with connection.transaction()`")


def _require_no_transaction(connection: Connection[Any]) -> None:
    _check_type(connection)
    if connection.info.transaction_status != TransactionStatus.IDLE:
        raise RuntimeError("the inbox cannot commit: `connect` gave a connection that is in a transaction")
