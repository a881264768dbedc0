"""Counts the failures of messages, and decides when a message is poison."""

import threading
import time
from dataclasses import dataclass
from typing import TypeVar

from ._errors import causes, database_code

MESSAGES_MAX = 1000
TYPES_MAX = 1000
KINDS_PER_TYPE_MAX = 32

_Key = TypeVar("_Key")
_Value = TypeVar("_Value")
# The class of an error's root cause, and the database's code. The text would differ between messages.
_Kind = tuple[type[BaseException], str | None]


@dataclass
class _Attempts:
    count: int = 0
    delay: float = 0
    # A failure before this time on the monotonic clock does not count.
    due: float = float("-inf")


@dataclass(frozen=True)
class Verdict:
    is_poison: bool = False
    retry_after: float = 0
    # The message has used up its attempts, but others fail in the same way.
    is_shared: bool = False
    is_first: bool = False


class Failures:
    def __init__(self, attempts_max: int, delay: float, delay_max: float) -> None:
        if attempts_max < 1:
            raise ValueError(f"attempts_max is {attempts_max}, but must be at least 1")
        self.attempts_max = attempts_max
        self.first_delay = min(delay, delay_max)
        self._delay_max = delay_max
        self._messages: dict[tuple[str, str], _Attempts] = {}
        # For each type, up to two keys that have failed in each way since its last applied message.
        self._failing: dict[str, dict[_Kind, set[str]]] = {}
        self._lock = threading.Lock()

    def record(self, event_type: str, key: str, error: Exception) -> Verdict:
        kind = (type(list(causes(error))[-1]), database_code(error))
        with self._lock:
            keys = _touch(_touch(self._failing, event_type, {}, TYPES_MAX), kind, set(), KINDS_PER_TYPE_MAX)
            if len(keys) < 2:
                keys.add(key)
            attempts = _touch(self._messages, (event_type, key), _Attempts(), MESSAGES_MAX)
            now = time.monotonic()
            if now < attempts.due:
                return Verdict(retry_after=attempts.due - now)
            attempts.count += 1
            attempts.delay = min(attempts.delay * 2 or self.first_delay, self._delay_max)
            attempts.due = now + attempts.delay
            is_exhausted = attempts.count >= self.attempts_max
            if is_exhausted and keys == {key}:
                return Verdict(is_poison=True)
            return Verdict(retry_after=attempts.delay, is_shared=is_exhausted, is_first=attempts.count == 1)

    def settle(self, event_type: str, key: str, is_applied: bool) -> None:
        """Forgets a message that will not be retried."""
        with self._lock:
            self._messages.pop((event_type, key), None)
            if is_applied:
                self._failing.pop(event_type, None)


def _touch(entries: dict[_Key, _Value], key: _Key, default: _Value, size_max: int) -> _Value:
    """Returns the key's entry, and evicts the least recently used one if there are too many."""
    value = entries[key] = entries.pop(key, default)
    if len(entries) > size_max:
        del entries[next(iter(entries))]
    return value
