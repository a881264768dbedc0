"""Events and handlers on Django's ORM."""

import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Unpack

from django.db import DEFAULT_DB_ALIAS, connections
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.transaction import TransactionManagementError, atomic, non_atomic_requests
from django.http import HttpRequest, HttpResponse
from django.views.decorators.csrf import csrf_exempt

from ._event import EventOptions, build_insert
from ._http import CONTENT_TYPE, Endpoint, read_body
from ._inbox import Delivery, Rows, SyncInbox, call_sync

__all__ = ["Inbox", "emit"]


def emit(
    event_type: str, payload: object, *, using: str = DEFAULT_DB_ALIAS, **options: Unpack[EventOptions]
) -> str:
    """Writes an event with a JSON payload in the current `atomic` block, and returns the event's id."""
    if not connections[using].in_atomic_block:
        raise TransactionManagementError("call emit() inside the transaction.atomic() of the business change")
    sql, row = build_insert(event_type, payload, **options)
    _execute(connections[using], sql, row)
    return str(row["event_id"])


class Inbox(SyncInbox[BaseDatabaseWrapper]):
    """An idempotent consumer, whose handlers take the payload and run in an `atomic` block.

    `name` is that of the `[[consumer]]` in consign's config.
    """

    def __init__(self, name: str, *, using: str = DEFAULT_DB_ALIAS, schema: str | None = None) -> None:
        super().__init__(name, schema)
        self._using = using

    def as_view(self, secret: str) -> Callable[[HttpRequest], HttpResponse]:
        """Returns a view for the messages that consign pushes."""
        endpoint = Endpoint(secret)

        @csrf_exempt
        @non_atomic_requests(using=self._using)
        def view(request: HttpRequest) -> HttpResponse:
            status, text = endpoint.respond(
                self._handle, request.method, request.headers, read_body(request.read)
            )
            return HttpResponse(text, status=status, content_type=CONTENT_TYPE)

        view.login_required = False  # type: ignore[attr-defined]  # as `login_not_required` does
        return view

    @contextmanager
    def _begin(self, within: BaseDatabaseWrapper | None) -> Iterator[BaseDatabaseWrapper]:
        connection = connections[self._using]
        try:
            if not connection.in_atomic_block and not connection.get_autocommit():
                raise TransactionManagementError("the inbox cannot commit while AUTOCOMMIT is off")
            # Inside another block nothing would be committed, so `durable` raises an error there.
            with atomic(self._using, durable=within is None):
                yield connection
        except Exception:
            # Django replaces a broken connection only between requests, which a broker loop does not have.
            if not connection.in_atomic_block and connection.connection and not connection.is_usable():
                connection.close()
            raise

    def _execute(self, transaction: BaseDatabaseWrapper, sql: str, values: Mapping[str, object]) -> Rows:
        return _execute(transaction, sql, values)

    def _call(self, transaction: BaseDatabaseWrapper, delivery: Delivery) -> None:
        call_sync(delivery.handler, delivery.payload)


def _execute(connection: BaseDatabaseWrapper, sql: str, values: Mapping[str, Any]) -> Rows:
    with connection.cursor() as cursor:
        cursor.execute(re.sub(r":(\w+)", r"%(\1)s", sql), values)
        return cursor.fetchall() if cursor.description else []
