"""Runs functions beside a task: in threads, or for an asyncio task in its event loop."""

import threading
from collections.abc import Callable
from contextvars import copy_context
from typing import Protocol


class Background(Protocol):
    def start(self, function: Callable[[], None]) -> None:
        """The function inherits the context variables, and may use the inbox's driver."""

    def wait(self, seconds: float) -> bool:
        """Returns true after this time, or false as soon as `close` has been called."""

    def close(self) -> None: ...


class Threads:
    def __init__(self) -> None:
        self._closed = threading.Event()

    def start(self, function: Callable[[], None]) -> None:
        threading.Thread(
            target=copy_context().run, args=[function], name="consign-lease", daemon=True
        ).start()

    def wait(self, seconds: float) -> bool:
        return not self._closed.wait(seconds)

    def close(self) -> None:
        self._closed.set()
