"""One run of a task that is a coroutine.

The package's own code is synchronous. It runs in a greenlet, as SQLAlchemy's does, where `_await` waits for a
coroutine. `greenlet_spawn` leads the other way.
"""

import asyncio
import inspect
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, AbstractContextManager, asynccontextmanager
from typing import cast

from sqlalchemy import util
from sqlalchemy.ext.asyncio import AsyncSession, async_session
from sqlalchemy.orm import Session

from ._driver import require_has_run
from ._executor_calls import ExecutorCalls
from ._job import BaseJob
from ._registration import Delivery
from ._result import RunFailed

# SQLAlchemy 2.1 has renamed this function.
_await = util.await_ if hasattr(util, "await_") else util.await_only
# An event loop keeps only weak references to its tasks.
_background_tasks: set[asyncio.Task[None]] = set()


def await_coroutine(returned: object) -> object:
    """Waits in a greenlet for the coroutine that a handler, a task or a callback has returned."""
    if not inspect.isawaitable(returned):
        raise TypeError("the handler of an asyncio inbox must be a coroutine function: write `async def`")
    return _await(returned)


class _Greenlets:
    """The `Background` in an event loop."""

    def __init__(self) -> None:
        self._closed: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    def start(self, function: Callable[[], None]) -> None:
        task = asyncio.create_task(util.greenlet_spawn(function))
        _background_tasks.add(task)
        task.add_done_callback(_background_tasks.discard)

    def wait(self, seconds: float) -> bool:
        _await(asyncio.wait([self._closed], timeout=seconds))
        return not self._closed.done()

    def close(self) -> None:
        self._closed.set_result(None)


class AsyncJob(BaseJob[Session]):
    """The second argument of a task.

    The task is cancelled at its timeout, or when its lease is lost, but not while it is inside `finish`.
    """

    _background_class = _Greenlets

    def __init__(
        self,
        delivery: Delivery,
        idempotency_key: str,
        open_finish: Callable[[], AbstractContextManager[Session]],
    ) -> None:
        super().__init__(delivery, idempotency_key, open_finish)
        self._executor_calls = ExecutorCalls()
        # Its expiry cancels the task's code. It exists while that code runs.
        self._scope: asyncio.Timeout | None = None
        self._was_cancelled = False
        self._is_finishing = False

    def finish(self) -> AbstractAsyncContextManager[AsyncSession]:
        """Opens the task's last transaction, in which its result, further events and its marker commit.

        If the key has been applied meanwhile, the block does not run, and an exception ends the task.
        """
        return self._finish_uncancelled(self._begin_finish())

    @asynccontextmanager
    async def _finish_uncancelled(
        self, finishing: AbstractContextManager[Session]
    ) -> AsyncIterator[AsyncSession]:
        self._is_finishing = True
        self._update_scope()
        try:
            async with _in_greenlets(finishing) as session:
                yield cast(AsyncSession, async_session(session))
        finally:
            self._is_finishing = False
            self._update_scope()

    def _call(self, function: Callable[..., object], payload: object) -> None:
        returned = function(payload, self)
        await_coroutine(self._supervise(returned) if inspect.isawaitable(returned) else returned)

    async def _supervise(self, task: Awaitable[object]) -> None:
        """`asyncio.timeout` tells this job's cancellation from that of the surrounding asyncio task."""
        scope = asyncio.timeout(None)
        try:
            async with scope:
                self._scope = scope
                self._update_scope()
                with self._executor_calls.following():
                    require_has_run(await task)
        except TimeoutError as error:
            if scope.expired():
                raise RunFailed(self._stop_reason) from error
            raise
        finally:
            self._scope = None
            self._was_cancelled = scope.expired()

    def _has_seen_stop(self) -> bool:
        return self._was_cancelled

    def _on_stop(self) -> None:
        self._update_scope()

    def _update_scope(self) -> None:
        """Schedules the cancellation, or withdraws one that the loop has not delivered yet."""
        if self._scope and not self._scope.expired():
            should_cancel = self._stop_reason and not self._is_finishing
            self._scope.reschedule(asyncio.get_running_loop().time() if should_cancel else None)

    def _wait_for_calls(self) -> None:
        _await(self._executor_calls.wait())


@asynccontextmanager
async def _in_greenlets(manager: AbstractContextManager[Session]) -> AsyncIterator[Session]:
    session = await util.greenlet_spawn(manager.__enter__)
    try:
        yield session
    except BaseException as error:
        await util.greenlet_spawn(manager.__exit__, type(error), error, error.__traceback__)
        raise
    await util.greenlet_spawn(manager.__exit__, None, None, None)
