"""What a delivery can end in."""

from dataclasses import dataclass
from enum import StrEnum
from typing import Literal


class Reject(Exception):
    """Raise this in a handler to roll back and dead-letter the message. Operators see the text."""


class Outcome(StrEnum):
    APPLIED = "applied"
    """The handler's transaction committed."""
    DUPLICATE = "duplicate"
    """The business key was applied before, with the same content."""
    CONFLICT = "conflict"
    """The business key was applied before, with other content."""
    REJECTED = "rejected"
    """The message can never succeed."""
    FAILED = "failed"
    """The message may succeed later. After a lost COMMIT, it may have been applied."""


@dataclass(frozen=True)
class Result:
    outcome: Outcome
    reason: str = ""
    """Why the message was not applied. The package puts no payload content into it."""
    error: Exception | None = None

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
