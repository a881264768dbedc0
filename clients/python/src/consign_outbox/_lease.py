"""Renews a task's lease, and tells the task when to stop."""

import math
import time
from collections.abc import Callable
from contextlib import suppress

from ._background import Background
from ._runs import LEASE_SECONDS, Run

_RENEWAL_SECONDS = LEASE_SECONDS / 3
_RETRY_SECONDS = 1
_TICK_SECONDS = 1
# The task then has the rest of the lease to stop, before another run can begin.
_UNRENEWED_SECONDS_MAX = 2 * _RENEWAL_SECONDS


class Lease:
    """One function keeps the time. Another one renews the lease, because a renewal can hang."""

    def __init__(
        self, run: Run, background: Background, renew: Callable[[], bool | None], stop: Callable[[str], None]
    ) -> None:
        """`renew` returns false if the lease is lost, and None after an error. `stop` gets the reason."""
        self._run = run
        self._background = background
        self._renew = renew
        self._stop = stop

        self.is_paused = False
        """Set while the run's own `finish` has locked the row, or has committed."""
        # This clock counts only the waits of `_keep_time`. Code that blocks an event loop delays the renewal,
        # which has not failed then.
        self._clock = 0.0
        self._renewed_at = -_age(run)

    def start(self, timeout: float | None) -> None:
        self._background.start(lambda: self._keep_time(timeout or math.inf))

    def _keep_time(self, timeout: float) -> None:
        timeout_at = time.monotonic() + timeout
        is_renewing = False

        while self._background.wait(tick := _clamp(timeout_at - time.monotonic(), _TICK_SECONDS)):
            if time.monotonic() >= timeout_at:
                self._stop(f"the task exceeded its timeout of {timeout:g} seconds")
                timeout_at = math.inf
            if self.is_paused:
                continue

            self._clock += tick
            if self._clock - self._renewed_at >= _UNRENEWED_SECONDS_MAX:
                self._stop("the task's lease could not be renewed")

            # Most tasks end before their first renewal, and so need no further thread.
            if needs_renewal(self._run) and not is_renewing:
                with suppress(RuntimeError):  # the process has no thread left
                    self._background.start(self._keep_renewing)
                    is_renewing = True

    def _keep_renewing(self) -> None:
        pause = 0.0
        while self._background.wait(pause):
            began_at = self._clock
            is_held = None if self.is_paused else self._renew()

            if is_held:
                self._renewed_at = began_at
                pause = _clamp(_RENEWAL_SECONDS - _age(self._run), _RENEWAL_SECONDS)
            elif is_held is None or self.is_paused:
                pause = _RETRY_SECONDS
            else:
                self._stop("the task has lost its lease to another run")
                return


def needs_renewal(run: Run) -> bool:
    return _age(run) >= _RENEWAL_SECONDS


def _age(run: Run) -> float:
    return time.monotonic() - run.leased_at


def _clamp(seconds: float, seconds_max: float) -> float:
    return min(max(seconds, 0), seconds_max)
