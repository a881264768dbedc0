"""A pytest plugin that appends a line for each finished case to the file in CONSIGN_TEST_CASE_LOG.

A line has the seconds, the CPU seconds and the node id, separated by tabs. The CPU time is that of pytest and
of the processes that ended during the case, without the servers.
"""

import os
import time
from collections.abc import Generator

import pytest

# A pytest that a test starts must not inherit the variable.
PATH = os.environ.pop("CONSIGN_TEST_CASE_LOG", None)


def cpu_seconds() -> float:
    times = os.times()
    return times.user + times.system + times.children_user + times.children_system


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    started, cpu_before = time.monotonic(), cpu_seconds()
    result = yield
    if PATH:
        with open(PATH, "a", encoding="utf-8") as log:
            log.write(f"{time.monotonic() - started:.3f}\t{cpu_seconds() - cpu_before:.3f}\t{item.nodeid}\n")
    return result
