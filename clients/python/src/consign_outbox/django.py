"""Events and handlers on Django's ORM."""

import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from typing import Any, Unpack

from django.db import DEFAULT_DB_ALIAS, Error, connections
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.transaction import TransactionManagementError, atomic, non_atomic_requests
from django.http import HttpRequest, HttpResponse
from django.views.decorators.csrf import csrf_exempt

from ._driver import Driver, Guard, Rows, Values
from ._event import EventOptions, insert_event
from ._http import Endpoint, read_body
from ._inbox import InboxOptions, SyncInbox

__all__ = ["Inbox", "emit"]


def emit(
    event_type: str, payload: object, *, using: str = DEFAULT_DB_ALIAS, **options: Unpack[EventOptions]
) -> str:
    """Writes an event with a JSON payload in the current `atomic` block, and returns the event's id."""
    if not connections[using].in_atomic_block:
        raise TransactionManagementError("call emit() inside the transaction.atomic() of the business change")
    return insert_event(_DjangoDriver(using), connections[using], event_type, payload, options)


class Inbox(SyncInbox[BaseDatabaseWrapper]):
    """An idempotent consumer, whose handlers take the payload and run in an `atomic` block.

    `name` is that of the `[[consumer]]` in consign's config.
    """

    def __init__(self, name: str, *, using: str = DEFAULT_DB_ALIAS, **options: Unpack[InboxOptions]) -> None:
        super().__init__(name, _DjangoDriver(using), **options)
        self._using = using

    def once(
        self,
        key: str,
        work: Callable[[], object],
        *,
        values: Mapping[str, object] | None = None,
        event_id: str | None = None,
        within: BaseDatabaseWrapper | None = None,
    ) -> bool:
        """Runs `work` in an `atomic` block and returns true, unless the business key has been applied.

        Inside your own `atomic` block, pass `within=django.db.connection` to join it.

        Raises the work's error, `Conflict` if the key was applied with other `values`, or `PartlyApplied`.
        """
        connection = connections[self._using]
        if within is not None and not (within.alias == self._using and connection.in_atomic_block):
            raise TransactionManagementError(
                f"within must be the connection of the inbox's database {self._using!r}, in an atomic block"
            )
        is_joined = within is not None or _is_in_test_case_block(connection)
        return self._once(key, work, values, event_id, connection if is_joined else None)

    def as_view(self, secret: str) -> Callable[[HttpRequest], HttpResponse]:
        """Returns a view for the messages that consign pushes."""
        endpoint = Endpoint(secret)

        @csrf_exempt
        @non_atomic_requests(using=self._using)
        def view(request: HttpRequest) -> HttpResponse:
            reply = endpoint.respond(self._handle, request.method, request.headers, read_body(request.read))
            return HttpResponse(reply.text, status=reply.status, headers=reply.headers)

        view.login_required = False  # type: ignore[attr-defined]  # as `login_not_required` does
        return view

    def _call(
        self, function: Callable[..., Any], transaction: BaseDatabaseWrapper, *arguments: object
    ) -> object:
        return function(*arguments)


def _is_in_test_case_block(connection: BaseDatabaseWrapper) -> bool:
    """The tested code cannot know the block of Django's TestCase. `durable=True` exempts it too."""
    blocks = connection.atomic_blocks
    return bool(blocks) and getattr(blocks[-1], "_from_testcase", False)


class _DjangoDriver(Driver[BaseDatabaseWrapper]):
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
            if context["connection"].alias == self._using:
                guard.check(statement)
            else:
                guard.check_other(context["connection"].alias, statement)
            return execute(sql, values, many, context)

        with ExitStack() as wrappers:
            for connection in connections.all():
                wrappers.enter_context(connection.execute_wrapper(check))
            yield transaction
