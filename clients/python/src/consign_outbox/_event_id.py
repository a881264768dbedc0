"""Default event ids: version 7 UUIDs that rise within a process (RFC 9562, section 6.2, method 2).

Their order keeps primary key writes on few pages. In a table without `sequence`, it is also the order of the
events that one statement writes.
"""

import os
import secrets
import threading
from time import time_ns

# An id without its version and its variant has the time in milliseconds, followed by these bits.
_RANDOM_BITS = 74
_STEP_BITS = 40

_lock = threading.Lock()
_last = 0


def new_event_id() -> str:
    global _last
    # The highest bit stays clear, which leaves room for the steps.
    random = secrets.randbits(_RANDOM_BITS - 1)

    with _lock:
        now = time_ns() // 1_000_000
        if now > _last >> _RANDOM_BITS:
            _last = now << _RANDOM_BITS | random
        else:  # the same millisecond, or the clock has stepped back
            _last += 1 + random % 2**_STEP_BITS
        high, low = divmod(_last, 2**62)

    text = f"{high >> 12:012x}7{high & 0xFFF:03x}{0b10 << 62 | low:016x}"
    return f"{text[:8]}-{text[8:12]}-{text[12:16]}-{text[16:20]}-{text[20:]}"


def _reset_in_fork() -> None:
    """Another thread may have held the lock, and the child's ids must not lie close to its parent's."""
    global _lock, _last
    _lock = threading.Lock()
    _last = 0


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_reset_in_fork)
