"""The driver for Django's connections."""

import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from typing import Any

from django.db import Error, connections, reset_queries
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.transaction import TransactionManagementError, atomic

from .._driver import Driver, Guard, Rows, Values, is_postgres
from .._pgpool import STAY_ON_PRIMARY, leaves_primary
from .._worker.url import libpq_url, mysql_url
from ._tables import find_schema, is_app_installed

# A worker's thread tests its connections before a push if they have been unused for this long.
_IDLE_SECONDS = 1


class DjangoDriver(Driver[BaseDatabaseWrapper]):
    def __init__(self, using: str) -> None:
        self._using = using

    def dialect(self, transaction: BaseDatabaseWrapper) -> str:
        return transaction.vendor

    @contextmanager
    def transaction(self) -> Iterator[BaseDatabaseWrapper]:
        connection = connections[self._using]
        try:
            if not connection.in_atomic_block and not connection.get_autocommit():
                raise TransactionManagementError("the inbox cannot commit while AUTOCOMMIT is off")
            # Inside another block nothing would be committed, so `durable` raises an error there.
            with atomic(self._using, durable=True):
                yield connection
        except Exception:
            # Django replaces a broken connection only between requests, which a broker loop does not have.
            if not connection.in_atomic_block and connection.connection and not connection.is_usable():
                connection.close()
            raise

    def execute(self, transaction: BaseDatabaseWrapper, sql: str, values: Values) -> int:
        with transaction.cursor() as cursor:
            cursor.execute(sql, values or None)
            return int(cursor.rowcount)

    def query(self, transaction: BaseDatabaseWrapper, sql: str, values: Values) -> Rows:
        with transaction.cursor() as cursor:
            cursor.execute(sql, values)
            return list(cursor.fetchall())

    def current(self) -> BaseDatabaseWrapper | None:
        return connections[self._using] if connections[self._using].in_atomic_block else None

    @contextmanager
    def savepoint(self, transaction: BaseDatabaseWrapper) -> Iterator[None]:
        with atomic(self._using):
            yield

    def prevent_commit(self, transaction: BaseDatabaseWrapper) -> None:
        # The outermost block rolls back without an error if it is only marked for that, and Django has no
        # hook for a rollback. So this replaces the connection's method for one call.
        connection = connections[self._using]
        already_handled = sys.exception()

        def rollback_and_raise() -> None:
            del vars(connection)["rollback"]
            try:
                connection.rollback()
            except Error:
                connection.close()
            if sys.exception() in (None, already_handled):
                raise RuntimeError("the transaction ended inside once(), as after a deadlock: repeat it")

        connection.set_rollback(True)
        vars(connection)["rollback"] = rollback_and_raise

    @contextmanager
    def guard(self, transaction: BaseDatabaseWrapper, guard: Guard) -> Iterator[BaseDatabaseWrapper]:
        def check(
            execute: Callable[..., Any], sql: str, values: Any, many: bool, context: dict[str, Any]
        ) -> Any:
            # A raw cursor also takes psycopg's composed statements.
            statement = sql if isinstance(sql, str) else ""
            if context["connection"].alias != self._using:
                guard.check_other(context["connection"].alias, statement)
                return execute(sql, values, many, context)

            guard.check(statement)
            result = execute(sql, values, many, context)
            if leaves_primary(statement, context["connection"].vendor):
                self.execute(transaction, STAY_ON_PRIMARY, {})
            guard._begin_idle()
            return result

        with ExitStack() as wrappers:
            for connection in connections.all():
                wrappers.enter_context(connection.execute_wrapper(check))
            guard._begin_idle()
            yield transaction

    def _default_schema(self) -> str | None:
        return find_schema(connections[self._using]) if is_app_installed() else None

    def _native_connection(self, transaction: BaseDatabaseWrapper) -> object:
        return transaction.connection

    def _release_connection(self) -> None:
        if not connections[self._using].in_atomic_block:
            connections[self._using].close()

    def _derive_url(self, transaction: BaseDatabaseWrapper, database: str, user: str) -> str:
        parameters = transaction.get_connection_params()
        if is_postgres(transaction.vendor):
            role = transaction.settings_dict["OPTIONS"].get("assume_role")
            return libpq_url(transaction.connection, parameters, role)
        return mysql_url(parameters, database)

    def _pool_size(self, transaction: BaseDatabaseWrapper) -> int | None:
        return getattr(getattr(transaction, "pool", None), "max_size", None)

    def _push_scope(self) -> Callable[[], AbstractContextManager[object]]:
        """A thread keeps its connections despite CONN_MAX_AGE, because a login costs more than a push."""
        thread = threading.local()

        @contextmanager
        def scope() -> Iterator[None]:
            if time.monotonic() - getattr(thread, "last_push_at", 0) > _IDLE_SECONDS:
                _close_connections(lambda connection: not connection.is_usable())
            try:
                yield
            finally:
                # After a failover, a connection can work and still refuse writes. Closing a pooled
                # connection only returns it to the pool.
                _close_connections(lambda each: each.errors_occurred or bool(getattr(each, "pool", None)))
                reset_queries()
                thread.last_push_at = time.monotonic()

        return scope

    @contextmanager
    def _thread_scope(self) -> Iterator[None]:
        try:
            yield
        finally:
            connections.close_all()


def _close_connections(should_close: Callable[[BaseDatabaseWrapper], bool]) -> None:
    for connection in connections.all(initialized_only=True):
        if connection.connection is not None and should_close(connection):
            connection.close()
