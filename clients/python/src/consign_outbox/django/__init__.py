"""Events and handlers on Django's ORM.

This module is also a Django app. In INSTALLED_APPS, it creates and finds consign's tables, and adds the
management command `consign`.
"""

import functools
import weakref
from collections.abc import Callable, Iterable, Mapping
from contextvars import ContextVar
from importlib import import_module
from typing import Any, TypeVar, Unpack

from django.conf import settings
from django.db import DEFAULT_DB_ALIAS, connections, router
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.models import Model
from django.db.transaction import TransactionManagementError, atomic, non_atomic_requests
from django.http import HttpRequest, HttpResponse
from django.utils.module_loading import autodiscover_modules
from django.views.decorators.csrf import csrf_exempt

from .._cancel import cancel_event
from .._event import Event, EventOptions, insert_event, insert_events
from .._http import Endpoint, read_body
from .._inbox import InboxOptions, SyncInbox
from .._log import Warnings
from ._driver import DjangoDriver
from ._tables import is_app_installed

__all__ = ["Inbox", "atomic_save", "cancel", "emit", "emit_many"]

ModelClass = TypeVar("ModelClass", bound=type[Model])

_NEEDS_ATOMIC = (
    "call emit() inside the transaction.atomic() of the business change. "
    "To emit from post_save, pass the model to consign_outbox.django.atomic_save()"
)

_warnings = Warnings()
# The management command chooses its inbox from these.
_inboxes: "weakref.WeakSet[Inbox]" = weakref.WeakSet()
# The database of the row that `atomic_save` is saving.
_saving_in: ContextVar[str | None] = ContextVar("consign_outbox.saving_in", default=None)


def emit(
    event_type: str, payload: object, *, using: str | None = None, **options: Unpack[EventOptions]
) -> str:
    """Writes an event with a JSON payload in the current `atomic` block, and returns the event's id.

    `using` is the database of the business change. Default: that of the row that `atomic_save` is saving, or
    else "default", unless another database is in an `atomic` block.
    """
    using = _database_in_transaction(using, f"emit({event_type!r})")
    return insert_event(DjangoDriver(using), connections[using], event_type, payload, options)


def emit_many(events: Iterable[Event], *, using: str | None = None, schema: str | None = None) -> list[str]:
    """Like `emit` for many events, which it writes in their order with few statements. Returns their ids."""
    using = _database_in_transaction(using, "emit_many()")
    return insert_events(DjangoDriver(using), connections[using], events, schema)


def _database_in_transaction(using: str | None, call: str) -> str:
    using = using or _saving_in.get() or _default_database("emit")
    connection = connections[using]
    if not connection.in_atomic_block:
        raise TransactionManagementError(_NEEDS_ATOMIC)

    if _is_in_test_case_block(connection):
        problem = f"only the test's own transaction surrounds {call}, which fails in production"
        if is_app_installed():
            raise TransactionManagementError(f"{problem}: {_NEEDS_ATOMIC}")
        _warnings.warn(f"{problem}: {_NEEDS_ATOMIC}")
    return using


def cancel(event_id: str, *, using: str | None = None, schema: str | None = None) -> bool:
    """Cancels a scheduled event and frees its id, in the current `atomic` block. `using` is as for `emit`.

    Returns false if that is too late, because the event is due or has been tried, or if the id is unknown.
    """
    using = using or _saving_in.get() or _default_database("cancel")
    if not connections[using].in_atomic_block:
        raise TransactionManagementError(
            "call cancel() inside the transaction.atomic() of the business change"
        )
    return cancel_event(DjangoDriver(using), connections[using], event_id, schema)


def atomic_save(model: ModelClass) -> ModelClass:
    """Makes each save of the model one transaction with its `pre_save` and `post_save` receivers.

    Without this, Django commits the row before it sends `post_save`. Also works as a class decorator.
    """
    save_base = model.save_base

    @functools.wraps(save_base)
    def save_atomically(self: Model, *arguments: Any, **options: Any) -> None:
        using = options.get("using") or router.db_for_write(type(self), instance=self)
        with atomic(using):
            token = _saving_in.set(using)
            try:
                save_base(self, *arguments, **options)
            finally:
                _saving_in.reset(token)

    model.save_base = save_atomically  # type: ignore[method-assign]
    return model


class Inbox(SyncInbox[BaseDatabaseWrapper]):
    """An idempotent consumer, whose handlers take the payload and run in an `atomic` block.

    `name` is that of the `[[consumer]]` in consign's config.
    """

    def __init__(self, name: str, *, using: str = DEFAULT_DB_ALIAS, **options: Unpack[InboxOptions]) -> None:
        super().__init__(name, DjangoDriver(using), **options)
        self._using = using
        _inboxes.add(self)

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

        Inside your own `atomic` block or a handler, you must pass `within=django.db.connection`.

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


def _discover_inboxes() -> list[Inbox]:
    """Imports the modules in which a project creates its inboxes."""
    autodiscover_modules("handlers")
    if urls := getattr(settings, "ROOT_URLCONF", None):
        import_module(urls)
    return list(_inboxes)


def _default_database(function: str) -> str:
    """Refuses to guess, because an event in one database does not commit with a row in another."""
    for other in connections.all(initialized_only=True):
        if other.alias != DEFAULT_DB_ALIAS and other.in_atomic_block and not _is_in_test_case_block(other):
            raise TransactionManagementError(
                f"{function}() cannot tell which database has the business change, because {other.alias!r} "
                "is in an atomic block: pass using= with that change's database, "
                "as a signal's receiver gets it"
            )
    return DEFAULT_DB_ALIAS


def _is_in_test_case_block(connection: BaseDatabaseWrapper) -> bool:
    """The tested code cannot know the block of Django's TestCase. `durable=True` exempts it too."""
    blocks = connection.atomic_blocks
    return bool(blocks) and getattr(blocks[-1], "_from_testcase", False)
