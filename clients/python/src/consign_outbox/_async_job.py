"""One run of a task that is a coroutine. As with handlers, the package's own code runs in a greenlet."""

import asyncio
import inspect
import threading
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, AbstractContextManager, asynccontextmanager, suppress
from typing import cast

from sqlalchemy import util
from sqlalchemy.ext.asyncio import AsyncSession, async_session
from sqlalchemy.orm import Session

from ._driver import require_has_run
from ._job import BaseJob, Value
from ._registration import Delivery
from ._result import RunFailed

# SQLAlchemy 2.1 has renamed this function.
_await = util.await_ if hasattr(util, "await_") else util.await_only


def await_coroutine(returned: object) -> object:
    """Waits in a greenlet for the coroutine that a handler, a task or a callback has returned."""
    if not inspect.isawaitable(returned):
        raise TypeError("the handler of an asyncio inbox must be a coroutine function: write `async def`")
    return _await(returned)


class AsyncJob(BaseJob[Session]):
    """The second argument of a task.

    The task is cancelled at its timeout, or when its lease is lost, but not while it is inside `finish`.
    """

    def __init__(
        self, consumer: str, delivery: Delivery, open_finish: Callable[[], AbstractContextManager[Session]]
    ) -> None:
        super().__init__(consumer, delivery, open_finish)
        self._loop = asyncio.get_running_loop()
        # Exists while the task's code runs.
        self._scope: asyncio.Timeout | None = None
        self._should_stop = False
        self._is_finishing = False

    def finish(self) -> AbstractAsyncContextManager[AsyncSession]:
        """Opens the task's last transaction, in which its result, further events and its marker commit.

        If the key has been applied meanwhile, the block does not run, and an exception ends the task.
        """
        return self._in_greenlets(self._begin_finish())

    @asynccontextmanager
    async def _in_greenlets(self, finishing: AbstractContextManager[Session]) -> AsyncIterator[AsyncSession]:
        self._is_finishing = True
        if self._scope and not self._scope.expired():
            self._scope.reschedule(None)  # withdraws a cancellation that the loop has not delivered yet
        try:
            session = await util.greenlet_spawn(finishing.__enter__)
            try:
                yield cast(AsyncSession, async_session(session))
            except BaseException as error:
                await util.greenlet_spawn(finishing.__exit__, type(error), error, error.__traceback__)
                raise
            await util.greenlet_spawn(finishing.__exit__, None, None, None)
        finally:
            self._is_finishing = False
            self._cancel_if_stopped()

    def _call(self, function: Callable[..., object], payload: object) -> bool:
        returned = function(payload, self)
        return bool(await_coroutine(self._supervise(returned) if inspect.isawaitable(returned) else returned))

    async def _supervise(self, task: Awaitable[object]) -> bool:
        """`asyncio.timeout` tells this job's cancellation from that of the surrounding asyncio task."""
        scope = asyncio.timeout(None)
        try:
            async with scope:
                self._scope = scope
                self._cancel_if_stopped()
                require_has_run(await task)
        except TimeoutError as error:
            if scope.expired():
                raise RunFailed(self._stop_reason) from error
            raise
        finally:
            self._scope = None
        return scope.expired()

    def _signal_stop(self, reason: str) -> None:
        self._stop_reason = reason
        self._should_stop = True
        with suppress(RuntimeError):  # the loop is closed
            self._loop.call_soon_threadsafe(self._cancel_if_stopped)

    def _cancel_if_stopped(self) -> None:
        if self._should_stop and self._scope and not self._scope.expired() and not self._is_finishing:
            self._scope.reschedule(self._loop.time())

    def _sleep(self, seconds: float) -> None:
        _await(asyncio.sleep(seconds))

    def _wait_until_responsive(self) -> None:
        has_responded = threading.Event()
        with suppress(RuntimeError):  # the loop is closed
            self._loop.call_soon_threadsafe(has_responded.set)
            has_responded.wait()

    def _call_from_thread(self, function: Callable[[], Value]) -> Value:
        return asyncio.run_coroutine_threadsafe(util.greenlet_spawn(function), self._loop).result()
