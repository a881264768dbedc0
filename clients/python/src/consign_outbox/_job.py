"""One run of a task."""

import hashlib
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from enum import Enum, auto
from typing import Generic, TypeVar
from uuid import UUID

from ._driver import Transaction, require_has_run
from ._lease import Lease
from ._markers import AlreadyApplied
from ._message import handling
from ._registration import Delivery
from ._result import Outcome, RunFailed

Value = TypeVar("Value")


class _Finish(Enum):
    NOT_CALLED = auto()
    OPEN = auto()
    COMMITTED = auto()
    FAILED = auto()


class BaseJob(ABC, Generic[Transaction]):
    def __init__(
        self,
        consumer: str,
        delivery: Delivery,
        open_finish: Callable[[], AbstractContextManager[Transaction]],
    ) -> None:
        marker = delivery.marker
        self.idempotency_key = _derive_uuid(f"{consumer}\n{marker.key}\n{marker.fingerprint or ''}")
        """A UUID to pass to the provider. It is the same in every run for this business key and content."""
        self.attempt = delivery.message.attempt or 1
        """The number of this run, from 1."""
        self.message = delivery.message

        self._delivery = delivery
        self._open_finish = open_finish
        self._lease: Lease | None = None
        self._finish = _Finish.NOT_CALLED
        self._finish_error: Exception | None = None
        self._stop_reason = "the task was stopped"
        self._has_ended = False

    @abstractmethod
    def _call(self, function: Callable[..., object], payload: object) -> bool:
        """Runs the task's code, and returns whether that code has seen the stop signal."""

    @abstractmethod
    def _signal_stop(self, reason: str) -> None:
        """Any thread may call this."""

    @abstractmethod
    def _sleep(self, seconds: float) -> None: ...

    @abstractmethod
    def _wait_until_responsive(self) -> None:
        """Lets another thread wait until a renewal can run."""

    def _call_from_thread(self, function: Callable[[], Value]) -> Value:
        """Lets another thread run a function that uses the inbox's driver."""
        return function()

    def _run(self, lease: Lease | None = None) -> tuple[Outcome, Exception | None]:
        """Raises the error of a failed run. Returns an error that followed a committed `finish`."""
        self._lease = lease
        try:
            if lease:
                lease.start()
            with handling(self.message):
                self._run_and_finish()
        except Exception as error:
            if self._finish == _Finish.COMMITTED:
                return Outcome.APPLIED, error
            if not isinstance(self._finish_error, AlreadyApplied):
                raise
            return Outcome.DUPLICATE, None
        finally:
            self._has_ended = True
            if lease:
                lease.close()
        return Outcome.APPLIED, None

    def _run_and_finish(self) -> None:
        has_seen_stop = self._call(self._delivery.handler.function, self._delivery.payload)

        match self._finish:
            case _Finish.NOT_CALLED if has_seen_stop:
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
        """The transaction locks the run's row, which keeps other runs away without renewals."""
        self._require_running()
        try:
            if self._lease:
                self._lease.pause(self._sleep)
            with self._open_finish() as transaction:
                yield transaction
        except BaseException as error:
            self._finish = _Finish.FAILED
            self._finish_error = error if isinstance(error, Exception) else None
            if self._lease:
                self._lease.resume()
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

    def __init__(
        self,
        consumer: str,
        delivery: Delivery,
        open_finish: Callable[[], AbstractContextManager[Transaction]],
    ) -> None:
        super().__init__(consumer, delivery, open_finish)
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

    def _call(self, function: Callable[..., object], payload: object) -> bool:
        require_has_run(function(payload, self))
        return self._signal.is_seen

    def _signal_stop(self, reason: str) -> None:
        self._stop_reason = reason
        self._signal.set()

    def _sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    def _wait_until_responsive(self) -> None:
        """A renewal has its own thread."""


def _derive_uuid(text: str) -> str:
    """A version 8 UUID (RFC 9562, appendix B.2), because some providers accept only a UUID."""
    digest = bytearray(hashlib.sha256(text.encode()).digest()[:16])
    digest[6] = digest[6] & 0x0F | 0x80
    digest[8] = digest[8] & 0x3F | 0x80
    return str(UUID(bytes=bytes(digest)))
