"""Begins a task's last transaction again after an error, because a further run would repeat its call."""

import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager

from ._driver import Transaction
from ._markers import AlreadyApplied
from ._result import Reject, RetryLater

_PATIENCE_SECONDS = 30
_PAUSE_SECONDS = 0.5
# A pool can hand out a dead connection although the database works.
_TRIES_WITHOUT_OUTAGE = 3


@contextmanager
def reopening(
    begin: Callable[[], AbstractContextManager[Transaction]],
    is_database_failing: Callable[[], bool],
    sleep: Callable[[float], object],
) -> Iterator[Transaction]:
    """Only the start is repeated. An error of the block or of the commit fails the run."""
    deadline = time.monotonic() + _PATIENCE_SECONDS
    tries_left = _TRIES_WITHOUT_OUTAGE

    with ExitStack() as stack:
        while True:
            try:
                transaction = stack.enter_context(begin())
                break
            except (AlreadyApplied, Reject, RetryLater):
                raise
            except Exception:
                tries_left -= not is_database_failing()
                if tries_left == 0 or time.monotonic() >= deadline:
                    raise
            sleep(_PAUSE_SECONDS)
        yield transaction
