"""Follows the calls that an asyncio task runs in other threads, because its cancellation does not stop them.

asyncio has no hook for them, and does not expose the default executor. So this wraps the loop's method
`run_in_executor`, which `asyncio.to_thread` also uses. The calls of other code pass through unchanged.
"""

import asyncio
from collections.abc import Callable, Iterator
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from typing import Any

_current: "ContextVar[ExecutorCalls | None]" = ContextVar("consign_outbox.executor_calls", default=None)


class ExecutorCalls:
    def __init__(self) -> None:
        self._unfinished: set[Future[None]] = set()

    @contextmanager
    def following(self) -> Iterator[None]:
        """Follows the calls of the block, and of the asyncio tasks that it creates."""
        loop = asyncio.get_running_loop()
        if not isinstance(loop.run_in_executor, _RunInExecutor):
            with suppress(TypeError):  # a loop that is written in C may have no attributes
                vars(loop)["run_in_executor"] = _RunInExecutor(loop.run_in_executor)

        token = _current.set(self)
        try:
            yield
        finally:
            _current.reset(token)

    async def wait(self) -> None:
        while calls := [call for call in self._unfinished.copy() if not call.done()]:
            await asyncio.wait(map(asyncio.wrap_future, calls))

    def _add(self) -> Future[None]:
        call: Future[None] = Future()
        self._unfinished.add(call)
        call.add_done_callback(self._unfinished.discard)
        return call


class _RunInExecutor:
    def __init__(self, original: Callable[..., asyncio.Future[Any]]) -> None:
        self._original = original

    def __call__(
        self, executor: Executor | None, func: Callable[..., Any], *args: Any
    ) -> asyncio.Future[Any]:
        calls = _current.get()
        if calls is None or not isinstance(executor, ThreadPoolExecutor | None):
            return self._original(executor, func, *args)
        call = calls._add()

        def run() -> Any:
            if not call.set_running_or_notify_cancel():
                return None
            try:
                return func(*args)
            finally:
                call.set_result(None)

        try:
            awaited = self._original(executor, run)
        except BaseException:
            call.cancel()
            raise
        # This ends only a call that has not started.
        awaited.add_done_callback(lambda _: call.cancel())
        return awaited
