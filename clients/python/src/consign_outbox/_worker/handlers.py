"""Keeps stuck handlers from taking the whole connection pool.

consign limits the handlers that run, but stops counting one five minutes after its timeout. Only the worker
knows that such a handler is still running.
"""

import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager


class StuckError(Exception):
    def __init__(self) -> None:
        super().__init__("earlier handlers of this event type are stuck: restart the worker")


class RunningHandlers:
    def __init__(self, concurrency: int, timeout_seconds: float, own_timeouts: Mapping[str, float]) -> None:
        self.concurrency = concurrency
        self.longest_timeout_seconds = max([timeout_seconds, *own_timeouts.values()])
        self._timeout_seconds = timeout_seconds
        self._own_timeouts = own_timeouts
        self._changed = threading.Condition()
        # The event type and the deadline of each thread's handler.
        self._running: dict[int, tuple[str, float]] = {}

    @contextmanager
    def admit(self, event_type: str) -> Iterator[None]:
        """Surrounds a handler. Raises `StuckError` if it cannot start within the timeout."""
        thread = threading.get_ident()
        timeout = self._own_timeouts.get(event_type, self._timeout_seconds)
        with self._changed:
            if not self._changed.wait_for(lambda: self._may_start(event_type), timeout):
                raise StuckError
            self._running[thread] = (event_type, time.monotonic() + timeout)
        try:
            yield
        finally:
            with self._changed:
                del self._running[thread]
                self._changed.notify_all()

    def are_all_overdue(self) -> bool:
        """Returns whether every slot has a handler that is past its timeout."""
        with self._changed:
            now = time.monotonic()
            return sum(now >= deadline for _, deadline in self._running.values()) >= self.concurrency

    def _may_start(self, event_type: str) -> bool:
        """Only a type without an overdue handler may exceed the concurrency."""
        if len(self._running) < self.concurrency:
            return True
        now = time.monotonic()
        return all(other != event_type or now < deadline for other, deadline in self._running.values())
