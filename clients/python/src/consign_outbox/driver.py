"""Events and handlers on any synchronous database library, through a `Driver` that you implement."""

import asyncio
from collections.abc import Callable, Iterable, Mapping
from typing import Unpack

from ._cancel import cancel_event
from ._driver import Driver, Guard, Rows, Transaction, Values
from ._event import Event, EventOptions, insert_event, insert_events
from ._http import AsgiApp, WsgiApp
from ._inbox import SyncInbox

__all__ = ["Driver", "Guard", "Inbox", "Rows", "Values", "cancel", "emit", "emit_many"]


def emit(
    driver: Driver[Transaction],
    transaction: Transaction,
    event_type: str,
    payload: object,
    **options: Unpack[EventOptions],
) -> str:
    """Writes an event with a JSON payload in the transaction, and returns the event's id."""
    return insert_event(driver, transaction, event_type, payload, options)


def emit_many(
    driver: Driver[Transaction],
    transaction: Transaction,
    events: Iterable[Event],
    *,
    schema: str | None = None,
) -> list[str]:
    """Like `emit` for many events, which it writes in their order with few statements. Returns their ids."""
    return insert_events(driver, transaction, events, schema)


def cancel(
    driver: Driver[Transaction], transaction: Transaction, event_id: str, *, schema: str | None = None
) -> bool:
    """Cancels a scheduled event and frees its id, in the transaction.

    Returns false if that is too late, because the event is due or has been tried, or if the id is unknown.
    """
    return cancel_event(driver, transaction, event_id, schema)


class Inbox(SyncInbox[Transaction]):
    """An idempotent consumer, whose handlers take the driver's transaction and the payload.

    `name` is that of the `[[consumer]]` in consign's config.
    """

    def once(
        self,
        key: str,
        work: Callable[[Transaction], object],
        *,
        values: Mapping[str, object] | None = None,
        event_id: str | None = None,
        within: Transaction | None = None,
    ) -> bool:
        """Runs `work` and returns true, unless the business key has been applied.

        The work runs in a savepoint of `within`, which you commit, or else in a transaction of its own.
        Without `within`, an open transaction of the framework is an error.

        Raises the work's error, `Conflict` if the key was applied with other `values`, or `PartlyApplied`.
        """
        return self._once(key, work, values, event_id, within)

    def wsgi(self, secret: str) -> WsgiApp:
        """Returns a WSGI application for the messages that consign pushes."""
        return WsgiApp(secret, self._handle)

    def asgi(self, secret: str) -> AsgiApp:
        """Returns an ASGI application for those messages. Handlers run in the event loop's executor."""
        return AsgiApp(secret, lambda *message: asyncio.to_thread(self._handle, *message))
