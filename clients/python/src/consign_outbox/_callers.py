"""Notices two places that pass the same key to `once`, such as two listeners of one event."""

import functools
import threading
from collections.abc import Callable

KEYS_MAX = 1000


class Callers:
    """Remembers the function that each of the latest keys came with."""

    def __init__(self) -> None:
        self._places: dict[str, str] = {}
        self._lock = threading.Lock()

    def collision(self, key: str, work: Callable[..., object]) -> str | None:
        """Names both functions if the key came with another one before."""
        place = _place(work)
        with self._lock:
            first = self._places.setdefault(key, place)
            if len(self._places) > KEYS_MAX:
                del self._places[next(iter(self._places))]
        return None if first == place else " and ".join(sorted((first, place)))


def _place(work: Callable[..., object]) -> str:
    if isinstance(work, functools.partial):
        return _place(work.func)
    code = getattr(work, "__code__", None)
    return f"{code.co_filename}:{code.co_firstlineno}" if code else type(work).__qualname__
