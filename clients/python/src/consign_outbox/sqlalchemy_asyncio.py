"""Events and handlers on SQLAlchemy's asyncio extension."""

import asyncio
import functools
import sys
import types
from collections.abc import Awaitable, Callable, Coroutine, Generator, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from contextvars import copy_context
from typing import Any, NoReturn, Unpack, cast

from sqlalchemy import util
from sqlalchemy.ext.asyncio import (
    AsyncConnection,
    AsyncEngine,
    AsyncSession,
    async_scoped_session,
    async_session,
    async_sessionmaker,
)
from sqlalchemy.orm import Session

from . import sqlalchemy as sync
from ._async_job import AsyncJob, await_coroutine
from ._driver import is_postgres
from ._errors import unsupported
from ._event import Event, EventOptions
from ._http import AsgiApp
from ._inbox import BaseInbox, InboxOptions
from ._message import Headers, Label, decode_message
from ._result import Result
from ._sessions import SessionDriver, expect_commit
from ._worker.options import Invocation, WorkerError, WorkerOptions, exiting_on_error, parse_command_line
from ._worker.probe import finds_probe
from ._worker.server import report_interruption
from ._worker.store import Store
from ._worker.supervisor import Supervisor

__all__ = ["AsyncJob", "Inbox", "cancel", "emit", "emit_many"]


async def emit(
    db: AsyncSession | async_scoped_session[Any] | AsyncConnection,
    event_type: str,
    payload: object,
    **options: Unpack[EventOptions],
) -> str:
    """Writes an event with a JSON payload in the transaction of `db`, and returns the event's id.

    The caller commits. If `db` is closed without a commit or a rollback, the lost event is logged.
    """
    target = db if isinstance(db, AsyncConnection) else _resolve(db)
    return await target.run_sync(sync.emit, event_type, payload, **options)


async def emit_many(
    db: AsyncSession | async_scoped_session[Any] | AsyncConnection,
    events: Iterable[Event],
    *,
    schema: str | None = None,
) -> list[str]:
    """Like `emit` for many events, which it writes in their order with few statements. Returns their ids."""
    target = db if isinstance(db, AsyncConnection) else _resolve(db)
    return await target.run_sync(sync.emit_many, events, schema=schema)


async def cancel(
    db: AsyncSession | async_scoped_session[Any] | AsyncConnection,
    event_id: str,
    *,
    schema: str | None = None,
) -> bool:
    """Cancels a scheduled event and frees its id, in the transaction of `db`, which the caller commits.

    Returns false if that is too late, because the event is due or has been tried, or if the id is unknown.
    """
    target = db if isinstance(db, AsyncConnection) else _resolve(db)
    return await target.run_sync(sync.cancel, event_id, schema=schema)


class Inbox(BaseInbox[Session]):
    """An idempotent consumer, whose handlers are coroutines that take an `AsyncSession` and the payload.

    `name` is that of the `[[consumer]]` in consign's config. With an `async_scoped_session`, handlers run in
    its current session. Any other function must return a new session.
    """

    _job_class = AsyncJob

    def __init__(
        self, name: str, sessions: AsyncEngine | Callable[[], AsyncSession], **options: Unpack[InboxOptions]
    ) -> None:
        sessions = async_sessionmaker(sessions) if isinstance(sessions, AsyncEngine) else sessions
        if isinstance(sessions, async_sessionmaker) and (bind := sessions.kw.get("bind")):
            is_postgres(bind.dialect.name)
        if not callable(sessions):
            raise unsupported(
                sessions, "SQLAlchemy's AsyncEngine, async_sessionmaker or async_scoped_session"
            )
        super().__init__(name, _AsyncDriver(sessions), **options)
        self._sessions = sessions

    async def handle(
        self, message_id: Label, event_type: Label, body: bytes, headers: Headers = None
    ) -> Result:
        """Applies a message from your own broker loop. `Result.action` says what to do with the message."""
        handling = util.greenlet_spawn(self._handle, message_id, event_type, body, headers, pushed=False)
        return await _in_own_context(handling)

    async def once(
        self,
        key: str,
        work: Callable[[AsyncSession], Awaitable[object]],
        *,
        values: Mapping[str, object] | None = None,
        event_id: str | None = None,
        within: AsyncSession | async_scoped_session[Any] | None = None,
    ) -> bool:
        """Runs `work` and returns true, unless the business key has been applied.

        The work runs in a savepoint of `within`, which you commit, or else in a transaction of its own.
        Without `within`, an open transaction of the framework is an error.

        Raises the work's error, `Conflict` if the key was applied with other `values`, or `PartlyApplied`.
        """
        joined = None if within is None else _resolve(within).sync_session
        has_run = await util.greenlet_spawn(self._once, key, work, values, event_id, joined)
        if has_run and joined is not None:
            expect_commit(joined, f"the work of once({key!r})")
        return has_run

    def asgi(self, secret: str) -> AsgiApp:
        """Returns an ASGI application for the messages that consign pushes."""
        return AsgiApp(secret, lambda *message: util.greenlet_spawn(self._handle, *message))

    async def run_worker(self, **options: Unpack[WorkerOptions]) -> None:
        """Runs the handlers for the outbox's events in this event loop, with consign as a child process.

        Ends after SIGTERM, Ctrl-C or a cancellation, when the running handlers have finished. Raises
        `WorkerError` if consign cannot start, or fails.
        """
        await self._invoke(Invocation(options))

    def main(self, arguments: Sequence[str] | None = None, **options: Unpack[WorkerOptions]) -> NoReturn:
        """Runs the worker, or the consign command in the arguments, such as `status`, and exits.

        This starts an event loop, so do not await it.
        """
        with exiting_on_error():
            asyncio.run(self._invoke_and_disconnect(parse_command_line(arguments, options)))
        sys.exit(0)

    async def _invoke_and_disconnect(self, invocation: Invocation) -> None:
        """aiomysql prints a traceback for each pooled connection that outlives its event loop."""
        try:
            await self._invoke(invocation)
        finally:
            with suppress(Exception):  # a session may have no single engine, or need an `around` hook
                engine = _resolve(self._sessions()).bind
                if isinstance(engine, AsyncEngine):
                    await engine.dispose()

    async def _invoke(self, invocation: Invocation) -> None:
        supervisor = Supervisor(self.name, self._handlers, invocation)
        with supervisor.serving_health():
            await self._supervise(supervisor, await util.greenlet_spawn(self._find_store, invocation))

    async def _supervise(self, supervisor: Supervisor, store: Store) -> None:
        loop = asyncio.get_running_loop()

        def handle(*message: Any, timeout: float) -> Result:
            return asyncio.run_coroutine_threadsafe(
                self._handle_push(*message, timeout=timeout), loop
            ).result()

        def finds(value: str) -> bool:
            return asyncio.run_coroutine_threadsafe(self._finds_probe(value), loop).result()

        with supervisor.catching_signals():
            running = loop.run_in_executor(
                None, supervisor.run, store, handle, finds if self._has_one_database else None
            )
            try:
                await asyncio.shield(running)
            finally:
                while not running.done():  # the handlers need this loop during the drain
                    supervisor.stop()
                    with suppress(asyncio.CancelledError, WorkerError):
                        await asyncio.shield(running)

    async def _handle_push(self, *message: Any, timeout: float) -> Result:
        try:
            return await util.greenlet_spawn(self._handle, *message, timeout=timeout)
        except SystemExit as error:  # it would stop the event loop, and every other handler with it
            return report_interruption(decode_message(message[0], message[1], message[3]), error)
        finally:
            await self._remove_session()

    async def _finds_probe(self, value: str) -> bool:
        try:
            return await util.greenlet_spawn(finds_probe, self._driver, self._schema, value)
        finally:
            await self._remove_session()

    async def _remove_session(self) -> None:
        if isinstance(self._sessions, async_scoped_session):
            await self._sessions.remove()

    def _call(self, function: Callable[..., Any], transaction: Session, *arguments: object) -> object:
        return await_coroutine(function(async_session(transaction), *arguments))


class _AsyncDriver(SessionDriver):
    def __init__(self, sessions: Callable[[], AsyncSession]) -> None:
        super().__init__(Session, are_disposable=isinstance(sessions, async_sessionmaker))
        self._async_sessions = sessions
        if isinstance(sessions, async_scoped_session):
            self.registered = functools.partial(_registered, sessions)

    @contextmanager
    def transaction(self) -> Iterator[Session]:
        # `async_session` finds the AsyncSession only while this variable refers to it.
        session = _resolve(self._async_sessions())
        is_scoped = isinstance(self._async_sessions, async_scoped_session)
        with self._transaction_of(session.sync_session, closes=not is_scoped):
            yield session.sync_session

    @contextmanager
    def _separate_transaction(self) -> Iterator[Session]:
        sessions = self._async_sessions
        session = _resolve(
            sessions.session_factory() if isinstance(sessions, async_scoped_session) else sessions()
        )
        with self._transaction_of(session.sync_session, closes=True):
            yield session.sync_session

    def current(self) -> Session | None:
        if isinstance(self._async_sessions, async_scoped_session) and self._async_sessions().in_transaction():
            return _resolve(self._async_sessions).sync_session
        return None


@types.coroutine
def _in_own_context(coroutine: Coroutine[Any, Any, Result]) -> Generator[Any, Any, Result]:
    """Keeps the context variables that a handler sets from the loop's next message.

    A new task would do that too, but would also get another session from an `async_scoped_session`.
    """
    context = copy_context()
    resume: Callable[[Any], Any] = coroutine.send
    value = None
    while True:
        try:
            awaited = context.run(resume, value)
        except StopIteration as end:
            return cast(Result, end.value)
        try:
            value = yield awaited
            resume = coroutine.send
        except BaseException as error:  # such as a cancellation
            value = error
            resume = coroutine.throw


def _registered(sessions: async_scoped_session[AsyncSession]) -> Session | None:
    try:
        return sessions().sync_session if sessions.registry.has() else None
    except RuntimeError:  # another thread has no current task
        return None


def _resolve(db: object) -> AsyncSession:
    db = db() if isinstance(db, async_scoped_session) else db
    if not isinstance(db, AsyncSession):
        raise unsupported(db, "SQLAlchemy's AsyncSession or async_scoped_session")
    return db
