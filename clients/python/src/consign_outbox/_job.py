"""One run of a task."""

import hashlib
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from enum import Enum, auto
from typing import Generic
from uuid import UUID

from ._background import Background, Threads
from ._driver import Transaction, require_has_run
from ._markers import AlreadyApplied, Marker
from ._message import handling
from ._registration import Delivery
from ._result import Outcome, RunFailed


class _Finish(Enum):
    NOT_CALLED = auto()
    OPEN = auto()
    COMMITTED = auto()
    FAILED = auto()


class BaseJob(ABC, Generic[Transaction]):
    # Keeps the lease beside this kind of task.
    _background_class: type[Background]

    def __init__(
        self,
        delivery: Delivery,
        idempotency_key: str,
        open_finish: Callable[[], AbstractContextManager[Transaction]],
    ) -> None:
        self.idempotency_key = idempotency_key
        """A UUID to pass to the provider. It is the same in every run for this business key."""
        self.attempt = delivery.message.attempt or 1
        """The number of this run, from 1."""
        self.message = delivery.message

        self._delivery = delivery
        self._open_finish = open_finish
        self._finish = _Finish.NOT_CALLED
        self._finish_error: Exception | None = None
        self._stop_reason: str | None = None
        self._has_ended = False

    @abstractmethod
    def _call(self, function: Callable[..., object], payload: object) -> None:
        """Runs the task's code."""

    @abstractmethod
    def _has_seen_stop(self) -> bool: ...

    @abstractmethod
    def _on_stop(self) -> None:
        """Passes the stop signal to the task's code."""

    @abstractmethod
    def _wait_for_calls(self) -> None:
        """Waits for the calls that the task's code has left running."""

    def _signal_stop(self, reason: str) -> None:
        if self._stop_reason is None:
            self._stop_reason = reason
            self._on_stop()

    def _may_have_succeeded(self) -> bool:
        return self._finish != _Finish.NOT_CALLED or self._has_seen_stop()

    def _run(self) -> tuple[Outcome, Exception | None]:
        """Raises the error of a failed run. Returns an error that followed a committed `finish`."""
        try:
            with handling(self.message):
                self._run_and_finish()
        except Exception as error:
            if self._finish == _Finish.COMMITTED:
                return Outcome.APPLIED, error
            if isinstance(self._finish_error, AlreadyApplied):
                return Outcome.DUPLICATE, None
            self._has_ended = True
            self._wait_for_calls()
            raise
        finally:
            self._has_ended = True
        return Outcome.APPLIED, None

    def _run_and_finish(self) -> None:
        self._call(self._delivery.handler.function, self._delivery.payload)

        match self._finish:
            case _Finish.NOT_CALLED if self._has_seen_stop():
                raise RunFailed(self._stop_reason)
            case _Finish.NOT_CALLED:
                with self._begin_finish():
                    pass
            case _Finish.OPEN:
                raise RunFailed("the task returned before its finish had ended: write `with job.finish()`")
            case _Finish.FAILED:  # the task has caught the error
                raise self._finish_error or RunFailed("the task's finish was interrupted")
            case _Finish.COMMITTED:
                pass

    def _begin_finish(self) -> AbstractContextManager[Transaction]:
        if self._finish != _Finish.NOT_CALLED:
            raise RuntimeError("job.finish() was already called: a run has only one such transaction")
        self._require_running()
        self._finish = _Finish.OPEN
        return self._finishing()

    @contextmanager
    def _finishing(self) -> Iterator[Transaction]:
        self._require_running()
        try:
            with self._open_finish() as transaction:
                yield transaction
        except BaseException as error:
            self._finish = _Finish.FAILED
            self._finish_error = error if isinstance(error, Exception) else None
            raise
        self._finish = _Finish.COMMITTED

    def _require_running(self) -> None:
        if self._has_ended:
            raise RuntimeError(
                f"the task for {self.message.type!r} has ended: call job.finish() before it returns"
            )


class _StopSignal(threading.Event):
    """A task that never looks at the signal has done all of its work when it returns, however late."""

    is_seen = False

    def is_set(self) -> bool:
        return self._note(super().is_set())

    def wait(self, timeout: float | None = None) -> bool:
        return self._note(super().wait(timeout))

    def _note(self, is_set: bool) -> bool:
        self.is_seen |= is_set
        return is_set


class Job(BaseJob[Transaction]):
    """The second argument of a task. `Transaction` is the type that `finish` gives."""

    _background_class = Threads

    def __init__(
        self,
        delivery: Delivery,
        idempotency_key: str,
        open_finish: Callable[[], AbstractContextManager[Transaction]],
    ) -> None:
        super().__init__(delivery, idempotency_key, open_finish)
        self._signal = _StopSignal()

    @property
    def stop(self) -> threading.Event:
        """Is set at the timeout, or when the lease is lost.

        The run fails if the task sees this signal and then returns without `finish`.
        """
        return self._signal

    def finish(self) -> AbstractContextManager[Transaction]:
        """Opens the task's last transaction, in which its result, further events and its marker commit.

        If the key has been applied meanwhile, the block does not run, and an exception ends the task.
        """
        return self._begin_finish()

    def _call(self, function: Callable[..., object], payload: object) -> None:
        require_has_run(function(payload, self))

    def _has_seen_stop(self) -> bool:
        return self._signal.is_seen

    def _on_stop(self) -> None:
        self._signal.set()

    def _wait_for_calls(self) -> None:
        """Nothing interrupts the task's code, so it has waited for them itself."""


def derive_idempotency_key(consumer: str, marker: Marker) -> str:
    """A version 8 UUID (RFC 9562, appendix B.2), because some providers accept only a UUID."""
    text = f"{consumer}\n{marker.key}\n{marker.fingerprint or ''}"
    digest = bytearray(hashlib.sha256(text.encode()).digest()[:16])
    digest[6] = digest[6] & 0x0F | 0x80
    digest[8] = digest[8] & 0x3F | 0x80
    return str(UUID(bytes=bytes(digest)))
