"""Turns an exception into the result of a delivery."""

from typing import Generic

from ._describe import describe
from ._driver import Driver, Transaction
from ._failures import Failures
from ._idle import IDLE, was_ended_for_idleness
from ._lock_wait import BusyError
from ._markers import Markers, partly_applied
from ._registration import Delivery
from ._result import Answer, Conflict, Outcome, PartlyApplied, Reject, Result, RetryLater


class Judge(Generic[Transaction]):
    def __init__(
        self,
        driver: Driver[Transaction],
        markers: Markers[Transaction],
        failures: Failures,
        includes_messages: bool,
    ) -> None:
        self._driver = driver
        self._markers = markers
        self._failures = failures
        self._includes_messages = includes_messages

    def describe(self, error: BaseException) -> str:
        return describe(error, self._includes_messages)

    def uncounted(self, error: Exception, reason: str) -> Result:
        """Returns the result of an error outside the attempt."""
        if isinstance(error, Reject):
            return _rejection(error)
        reason = f"{reason} ({self.describe(error)})"
        if isinstance(error, RetryLater):
            return Result(Outcome.FAILED, reason, error, error.seconds, Answer.LATER)
        return Result(Outcome.FAILED, reason, error, self._failures.first_delay)

    def attempt(self, delivery: Delivery, error: Exception) -> Result:
        """Returns the result of an attempt that raised the error."""
        if isinstance(error, Conflict | PartlyApplied):
            return _rejection(error)
        if isinstance(error, BusyError):
            return Result(Outcome.FAILED, error.reason, error, error.seconds, Answer.BUSY)

        state = self._markers.probe(delivery.marker)
        if state == "partial":
            return Result(Outcome.REJECTED, str(partly_applied()), error)
        if isinstance(error, Reject):
            return _rejection(error)
        if isinstance(error, RetryLater):
            reason = "the handler asked for a later retry"
            return Result(Outcome.FAILED, reason, error, error.seconds, Answer.LATER)

        if state == "database failing":
            return self.unavailable(error)
        if state == "final":  # such as after a COMMIT whose reply was lost
            reason = f"the attempt failed, but its key has been applied ({self.describe(error)})"
            return Result(Outcome.FAILED, reason, error, self._failures.first_delay)

        is_idle = was_ended_for_idleness(self._driver, error, delivery.guard._longest_idle_seconds)
        reason = f"{IDLE if is_idle else 'the attempt failed'} ({self.describe(error)})"
        marker = delivery.marker
        return self.count(delivery.message.type, marker.key, error, reason, marker.is_pushed)

    def unavailable(self, error: Exception, reason: str = "the database is failing") -> Result:
        reason = f"{reason} ({self.describe(error)})"
        return Result(Outcome.FAILED, reason, error, self._failures.first_delay, Answer.UNAVAILABLE)

    def count(self, event_type: str, key: str, error: Exception, reason: str, pushed: bool) -> Result:
        if pushed:  # consign counts the attempts
            return Result(Outcome.FAILED, reason, error)
        verdict = self._failures.record(event_type, key, error)
        if verdict.is_poison:
            return Result(
                Outcome.REJECTED, f"gave up after {self._failures.attempts_max} attempts: {reason}", error
            )
        if verdict.is_shared:
            reason += (
                f"; the failure is shared with other messages of {event_type!r:.80}, so the message waits"
            )
        return Result(Outcome.FAILED, reason, error, verdict.retry_after, is_notable=verdict.is_first or None)


def _rejection(error: Reject) -> Result:
    return Result(Outcome.CONFLICT if isinstance(error, Conflict) else Outcome.REJECTED, str(error), error)
