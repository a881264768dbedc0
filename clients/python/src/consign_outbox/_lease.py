"""Renews a task's lease, and tells the task when to stop."""

import math
import threading
import time
from collections.abc import Callable
from contextvars import copy_context

from ._runs import LEASE_SECONDS

_RENEWAL_SECONDS = LEASE_SECONDS / 3
_RETRY_SECONDS = 1
# The task then has the rest of the lease to stop, before another run can begin.
_UNRENEWED_SECONDS_MAX = 2 * _RENEWAL_SECONDS
# One turn of the watching thread counts for at most this long. Code that blocks an event loop delays the
# renewal, which has not failed then.
_TICK_SECONDS = 1
_POLL_SECONDS = 0.01


class Lease:
    """A thread keeps the time. Each renewal gets a further thread, because it can hang."""

    def __init__(
        self,
        renew: Callable[[], bool | None],
        stop: Callable[[str], None],
        wait_until_responsive: Callable[[], None],
        timeout: float | None,
        since: float,
    ) -> None:
        """`renew` returns false if the lease is lost, and None after an error.

        `stop` is called at most once, with the reason. The lease began after `since` on the monotonic clock.
        """
        self._renew = renew
        self._stop = stop
        self._wait_until_responsive = wait_until_responsive
        self._timeout = timeout
        self._timeout_at = math.inf if timeout is None else time.monotonic() + timeout
        self._context = copy_context()

        self._changed = threading.Condition()
        self._checked_at = since
        self._unrenewed_seconds = 0.0
        self._renew_at = since + _RENEWAL_SECONDS
        self._is_renewing = False
        self._is_paused = False
        self._is_stopped = False
        self._is_closed = False

    def start(self) -> None:
        threading.Thread(target=self._watch, name="consign-lease", daemon=True).start()

    def pause(self, sleep: Callable[[float], object]) -> None:
        """Waits for a running renewal, which would fail the DELETE of a REPEATABLE READ transaction."""
        with self._changed:
            self._is_paused = True
        while self._is_renewing and self._unrenewed_seconds < _UNRENEWED_SECONDS_MAX:
            sleep(_POLL_SECONDS)

    def resume(self) -> None:
        with self._changed:
            self._is_paused = False
            self._changed.notify()

    def close(self) -> None:
        with self._changed:
            self._is_closed = True
            self._changed.notify()

    def _watch(self) -> None:
        while self._check_and_wait():
            self._wait_until_responsive()

    def _check_and_wait(self) -> bool:
        """Returns false once the lease is closed."""
        with self._changed:
            if self._is_closed:
                return False
            now = time.monotonic()
            self._unrenewed_seconds += min(now - self._checked_at, _TICK_SECONDS)
            self._checked_at = now

            if now >= self._timeout_at:
                self._signal(f"the task exceeded its timeout of {self._timeout:g} seconds")
            if self._unrenewed_seconds >= _UNRENEWED_SECONDS_MAX and not self._is_paused:
                self._signal("the task's lease could not be renewed")
            if now >= self._renew_at and not (self._is_paused or self._is_renewing):
                self._start_renewal(now)

            later = [each - now for each in (self._timeout_at, self._renew_at) if each > now]
            self._changed.wait(min([*later, _TICK_SECONDS]))
            return not self._is_closed

    def _start_renewal(self, now: float) -> None:
        earlier_seconds = self._unrenewed_seconds

        def renew() -> None:
            is_held = self._renew()
            with self._changed:
                self._is_renewing = False
                if is_held is None:
                    self._renew_at = time.monotonic() + _RETRY_SECONDS
                elif is_held:
                    self._unrenewed_seconds -= earlier_seconds
                    self._renew_at = now + _RENEWAL_SECONDS
                else:
                    self._renew_at = math.inf
                    self._signal("the task has lost its lease to another run")
                self._changed.notify()

        thread = threading.Thread(
            target=self._context.copy().run, args=[renew], name="consign-renewal", daemon=True
        )
        try:
            thread.start()
        except RuntimeError:  # the process has no thread left
            self._renew_at = now + _RETRY_SECONDS
        else:
            self._is_renewing = True

    def _signal(self, reason: str) -> None:
        if not (self._is_stopped or self._is_closed):
            self._is_stopped = True
            self._stop(reason)
