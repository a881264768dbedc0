"""The package's logger."""

import logging
import threading

WARNINGS_MAX = 1000

log = logging.getLogger("consign_outbox")


class Warnings:
    """Logs each distinct warning once."""

    def __init__(self) -> None:
        self._logged: set[str] = set()
        self._lock = threading.Lock()

    def warn(self, text: str) -> None:
        with self._lock:
            if text in self._logged or len(self._logged) >= WARNINGS_MAX:
                return
            self._logged.add(text)
        log.warning("%s", text)
