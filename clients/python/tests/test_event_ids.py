"""Default event ids rise within a process."""

import os
import time
from concurrent.futures import ThreadPoolExecutor
from uuid import UUID

import pytest
from consign_outbox import _event_id
from consign_outbox._event_id import new_event_id


def set_clock(monkeypatch: pytest.MonkeyPatch, nanoseconds: int) -> None:
    monkeypatch.setattr(_event_id, "time_ns", lambda: nanoseconds)


def test_ids_rise_after_the_clock_steps_back(monkeypatch: pytest.MonkeyPatch) -> None:
    ids = [new_event_id()]

    set_clock(monkeypatch, time.time_ns() - 60 * 10**9)
    ids += [new_event_id() for _ in range(100)]

    assert ids == sorted(set(ids))
    assert {UUID(text).version for text in ids} == {7}


def test_ids_of_threads_rise_and_differ() -> None:
    with ThreadPoolExecutor(4) as threads:
        lists = list(threads.map(lambda _: [new_event_id() for _ in range(5_000)], range(4)))

    assert all(ids == sorted(ids) for ids in lists)
    assert len(set().union(*lists)) == 20_000


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_forked_process_gets_a_lock_and_ids_of_its_own() -> None:
    new_event_id()

    # As if another thread were making an id during the fork.
    with _event_id._lock:
        if (child := os.fork()) == 0:
            os._exit(_event_id._lock.locked() or _event_id._last != 0)

    assert os.waitpid(child, 0)[1] == 0
