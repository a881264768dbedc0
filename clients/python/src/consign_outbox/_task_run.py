"""Runs a task under its lease, and commits its `finish`."""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager, suppress
from dataclasses import dataclass
from typing import Any, Generic

from ._driver import Driver, Transaction, guarding
from ._job import BaseJob
from ._judge import Judge
from ._lease import Lease, needs_renewal
from ._limited import KeyHeldError
from ._markers import Markers
from ._message import Message
from ._registration import Delivery
from ._reopening import reopening
from ._report import report
from ._result import Outcome, Result
from ._runs import Run, Runs


@dataclass(frozen=True)
class TaskRunner(Generic[Transaction]):
    consumer: str
    job_class: type[BaseJob[Any]]
    driver: Driver[Transaction]
    markers: Markers[Transaction]
    runs: Runs[Transaction]
    judge: Judge[Transaction]
    around: Callable[[Message], AbstractContextManager[object]]

    def run(self, delivery: Delivery, run: Run, timeout: float | None) -> Result:
        """Raises the error of a failed run."""

        def is_database_failing() -> bool:
            return self.markers.probe(delivery.marker) == "database failing"

        def open_finish() -> AbstractContextManager[Transaction]:
            return reopening(
                lambda: self._finishing(delivery, run, lease), is_database_failing, background.wait
            )

        if needs_renewal(run) and not self._renew_before_start(run):
            raise KeyHeldError
        self.driver._release_connection()

        job = self.job_class(delivery, run.idempotency_key, open_finish)
        with closing(job._background_class()) as background:
            lease = Lease(run, background, lambda: self._renew(delivery.message, run), job._signal_stop)
            lease.start(timeout)
            try:
                outcome, late_error = job._run()
            finally:
                run.may_have_succeeded = job._may_have_succeeded()

        if late_error is None:
            return Result(outcome)
        reason = f"the task failed after its finish had committed ({self.judge.describe(late_error)})"
        return Result(outcome, reason, late_error)

    @contextmanager
    def _finishing(self, delivery: Delivery, run: Run, lease: Lease) -> Iterator[Transaction]:
        try:
            with self.markers.applying(delivery.marker, None) as transaction:
                self.runs.delete_in_finish(transaction, run)
                lease.is_paused = run.has_deleted_rows
                with guarding(self.driver, transaction, delivery.guard) as guarded:
                    yield guarded
        except BaseException:
            lease.is_paused = run.has_deleted_rows = False
            raise
        lease.is_paused = True

    def _renew_before_start(self, run: Run) -> bool:
        """The reply to the run's COMMIT was late, so another run may have taken the key."""
        with suppress(Exception):
            return self.runs.renew(run) and not needs_renewal(run)
        return False

    def _renew(self, message: Message, run: Run) -> bool | None:
        try:
            with self.driver._thread_scope(), self.around(message):
                return self.runs.renew(run)
        except Exception as error:
            reason = f"cannot renew the task's lease ({self.judge.describe(error)})"
            report(self.consumer, message, Result(Outcome.FAILED, reason, is_notable=False))
        return None
