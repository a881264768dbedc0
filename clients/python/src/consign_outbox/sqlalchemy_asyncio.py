"""Events and handlers on SQLAlchemy's asyncio extension."""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Unpack

from sqlalchemy.ext.asyncio import AsyncConnection, AsyncEngine, AsyncSession, async_sessionmaker

from . import sqlalchemy as sync
from ._event import EventOptions
from ._http import AsgiApp
from ._inbox import BaseInbox, BrokenTransactionError, Delivery, Label
from ._result import Outcome, Result

__all__ = ["Inbox", "emit"]


async def emit(
    db: AsyncSession | AsyncConnection, event_type: str, payload: object, **options: Unpack[EventOptions]
) -> str:
    """Writes an event with a JSON payload in the transaction of `db`, and returns the event's id."""
    return await db.run_sync(sync.emit, event_type, payload, **options)


class Inbox(BaseInbox):
    """An idempotent consumer, whose handlers are coroutines that take an `AsyncSession` and the payload.

    `name` is that of the `[[consumer]]` in consign's config. `sessions` must return a new session each time.
    """

    def __init__(
        self, name: str, sessions: AsyncEngine | Callable[[], AsyncSession], *, schema: str | None = None
    ) -> None:
        super().__init__(name, schema)
        self._sessions = async_sessionmaker(sessions) if isinstance(sessions, AsyncEngine) else sessions

    async def handle(self, message_id: Label, event_type: Label, body: bytes) -> Result:
        """Applies a message from your own broker loop. `Result.action` says what to do with the message."""
        return await self._handle(message_id, event_type, body, pushed=False)

    def asgi(self, secret: str) -> AsgiApp:
        """Returns an ASGI application for the messages that consign pushes."""
        return AsgiApp(secret, self._handle)

    async def _handle(self, message_id: Label, event_type: Label, body: bytes, pushed: bool = True) -> Result:
        delivery = None
        try:
            delivery = self._prepare(message_id, event_type, body, pushed)
            result = await self._apply(delivery)
        except Exception as error:
            result = self._judge(delivery, error, pushed)
        return self._finish(message_id, delivery, result)

    async def _apply(self, delivery: Delivery, within: AsyncSession | None = None) -> Result:
        try:
            async with self._begin(within) as session:
                await session.run_sync(sync._execute, self._insert_marker, delivery.marker)
                delivery.phase = "handler"
                with sync._refusing_commits(session.sync_session):
                    await delivery.handler(session, delivery.payload)
                await session.flush()
                await self._check_marker(session, delivery)
                delivery.phase = "commit"
        except Exception as error:
            if not delivery.found_marker(error):
                raise
        else:
            return Result(Outcome.APPLIED)
        async with self._begin(within) as session:
            return delivery.compare(
                await session.run_sync(sync._execute, self._select_marker, delivery.marker)
            )

    async def _check_marker(self, session: AsyncSession, delivery: Delivery) -> None:
        # After an error that the handler caught, COMMIT can report success for a rolled-back transaction.
        try:
            markers = await session.run_sync(sync._execute, self._select_marker, delivery.marker)
        except Exception as error:
            raise BrokenTransactionError from error
        if not markers:
            raise BrokenTransactionError

    @asynccontextmanager
    async def _begin(self, within: AsyncSession | None) -> AsyncIterator[AsyncSession]:
        if within is not None:
            async with within.begin_nested():
                yield within
        else:
            async with self._sessions() as session, session.begin():
                yield session
