"""What a delivery can end in."""

from dataclasses import dataclass, field
from enum import StrEnum
from typing import Literal

from ._duration import Duration, seconds


class Reject(Exception):
    """Raise this in a handler to roll back and dead-letter the message. Operators see the text."""


class Conflict(Reject):
    """The business key was applied before, with other content."""


class PartlyApplied(Reject):
    """An attempt committed its marker, and perhaps a part of its change, and then failed."""


class RetryLater(Exception):
    """Raise this in a handler to roll back and get the message again. The attempt does not count."""

    def __init__(self, delay: Duration) -> None:
        super().__init__(delay)
        self.seconds = seconds("the delay", delay)


class RunFailed(Exception):
    """The error of a run that raised none itself, as after a crash, a timeout or a lost lease."""


class Answer(StrEnum):
    """The values of the header Consign-Result, which tell the relay how a push has ended."""

    APPLIED = "applied"
    DUPLICATE = "duplicate"
    SKIPPED = "skipped"
    ERROR = "error"
    RETRY = "retry"
    """A run of a limited type has failed. The relay waits as asked, and makes no dead letter."""
    LATER = "later"
    BUSY = "busy"
    UNAVAILABLE = "unavailable"
    REJECTED = "rejected"
    GIVEN_UP = "given-up"
    """The give-up callback has committed, so the dead letter does not block its aggregate."""


class Outcome(StrEnum):
    APPLIED = "applied"
    """The handler's transaction committed, or `skip_unknown_types` skipped the message."""
    DUPLICATE = "duplicate"
    """The business key was applied before, with the same content."""
    CONFLICT = "conflict"
    """The business key was applied before, with other content."""
    REJECTED = "rejected"
    """The message is invalid or partly applied, or has used up its attempts."""
    FAILED = "failed"
    """The message may succeed later. After a lost COMMIT, it may have been applied."""


@dataclass(frozen=True)
class Result:
    outcome: Outcome
    reason: str = ""
    """Why the message was not applied. It quotes no payload, unless the inbox has `error_messages`."""
    error: Exception | None = None
    retry_after: float = 0
    """The seconds to wait before the next attempt, if the action is "retry"."""
    answer: Answer | None = field(default=None, repr=False, compare=False)
    """For the package: the answer to a push, if it does not follow from the outcome."""
    is_notable: bool | None = field(default=None, repr=False, compare=False)
    """For the package: whether to log an error, if the message's own attempt does not decide that."""
    key: str | None = field(default=None, repr=False, compare=False)
    """For the package: the business key, which the answer to a push names."""

    @property
    def action(self) -> Literal["ack", "retry", "reject"]:
        """What a broker loop must do with the message."""
        match self.outcome:
            case Outcome.APPLIED | Outcome.DUPLICATE:
                return "ack"
            case Outcome.CONFLICT | Outcome.REJECTED:
                return "reject"
            case Outcome.FAILED:
                return "retry"
