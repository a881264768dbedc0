"""Keeps stuck handlers from taking the whole connection pool.

consign limits the handlers that run, but stops counting one five minutes after its timeout. Only the worker
knows that such a handler is still running.
"""

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager


class StuckError(Exception):
    def __init__(self) -> None:
        super().__init__("earlier handlers of this event type are stuck: restart the worker")


class RunningHandlers:
    def __init__(self, concurrency: int, timeout_seconds: float) -> None:
        self._concurrency = concurrency
        self._timeout_seconds = timeout_seconds
        self._changed = threading.Condition()
        # The event type and the deadline of each thread's handler.
        self._running: dict[int, tuple[str, float]] = {}

    @contextmanager
    def admit(self, event_type: str) -> Iterator[None]:
        """Surrounds a handler. Raises `StuckError` if it cannot start within the timeout."""
        thread = threading.get_ident()
        with self._changed:
            if not self._changed.wait_for(lambda: self._may_start(event_type), self._timeout_seconds):
                raise StuckError
            self._running[thread] = (event_type, time.monotonic() + self._timeout_seconds)
        try:
            yield
        finally:
            with self._changed:
                del self._running[thread]
                self._changed.notify_all()

    def _may_start(self, event_type: str) -> bool:
        """Only a type without an overdue handler may exceed the concurrency."""
        if len(self._running) < self._concurrency:
            return True
        now = time.monotonic()
        return all(other != event_type or now < deadline for other, deadline in self._running.values())
