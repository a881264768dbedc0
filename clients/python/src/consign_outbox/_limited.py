"""The push of a task or a limited handler: begins a run, and records how it ended."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Generic

from ._driver import Transaction
from ._errors import DENIED, NO_SUCH_TABLE, database_code
from ._judge import Judge
from ._markers import Markers
from ._registration import Delivery, Limits
from ._report import report
from ._result import Answer, Conflict, Outcome, PartlyApplied, Reject, Result, RunFailed
from ._runs import TABLE, KeyHeldError, NoRun, Run, Runs

_LOST_ERRORS = {
    NoRun.CRASHED: "the last run recorded no result, as when its process is killed or loses the database",
    NoRun.ENDING: "the last run ended in an earlier push, so its error is only in the log",
}


@dataclass(frozen=True)
class LimitedPush(Generic[Transaction]):
    consumer: str
    delivery: Delivery
    limits: Limits
    runs: Runs[Transaction]
    markers: Markers[Transaction]
    judge: Judge[Transaction]
    # Runs the task or the handler, and raises its error.
    work: Callable[[Delivery, Run], Result]
    call_back: Callable[[Transaction, Exception], None]

    def deliver(self) -> Result:
        # The relay's count starts anew after `dead requeue`.
        is_fresh = self.delivery.message.attempt == 1
        try:
            begun = self.runs.begin(self.delivery.marker, self.limits.attempts, is_fresh)
        except KeyHeldError as error:
            return self.judge.attempt(self.delivery, error)
        except Exception as error:
            return self._judge_begin(error)

        match begun:
            case Run():
                return self._run(begun)
            case NoRun.APPLIED:
                return self._judge_duplicate()
            case NoRun.CRASHED | NoRun.ENDING:
                lost = RunFailed(_LOST_ERRORS[begun])
                return self._give_up(lost, f"gave up: {lost}")
            case NoRun.GIVEN_UP:  # consign has not received the earlier answer
                reason = "gave up in an earlier push, whose error is in the log"
                return Result(Outcome.REJECTED, reason, answer=Answer.GIVEN_UP, is_notable=False)

    def _judge_begin(self, error: Exception) -> Result:
        """Any other answer would raise the relay's count, and the next push would not look like a requeue."""
        code = database_code(error)
        if code in NO_SUCH_TABLE:
            advice = f"the table {TABLE} or consumed_operation is missing: run the command `migrate`"
        elif code in DENIED:
            advice = (
                f"the pool's account lacks a privilege: grant it SELECT, INSERT, UPDATE and DELETE "
                f"on {TABLE}, and SELECT on consumed_operation"
            )
        else:
            return self.judge.unavailable(error)
        return self.judge.unavailable(error, f"cannot count the runs, because {advice}")

    def _judge_duplicate(self) -> Result:
        def refuse(_: Transaction) -> None:  # the marker has just been deleted
            raise KeyHeldError

        try:
            self.markers.apply(self.delivery.marker, refuse, None)
        except Exception as error:
            return self.judge.attempt(self.delivery, error)
        return Result(Outcome.DUPLICATE)

    def _run(self, run: Run) -> Result:
        delivery = replace(self.delivery, message=replace(self.delivery.message, attempt=run.number))
        try:
            result = self.work(delivery, run)
        except Exception as error:
            return self._record_failure(run, error, self.judge.attempt(delivery, error))

        if result.outcome == Outcome.DUPLICATE:
            self._record(lambda: self.runs.forget(run))
        return result

    def _record_failure(self, run: Run, error: Exception, result: Result) -> Result:
        # A task has already run when its `finish` finds the marker locked.
        has_not_run = result.answer == Answer.BUSY and not self.delivery.handler.is_task
        if has_not_run or result.answer == Answer.LATER:
            self._record(lambda: self.runs.fail(run, counts=False))
            return result

        is_rejected = result.action == "reject"
        if is_rejected and (isinstance(error, Conflict | PartlyApplied) or not isinstance(error, Reject)):
            self._record(lambda: self.runs.forget(run))
            return result
        if is_rejected and not self.limits.on_give_up:
            self._record(lambda: self.runs.end(run))
            return result

        if not is_rejected and run.number < self.limits.attempts:
            self._record(lambda: self.runs.fail(run, counts=True))
            wait = self.limits.wait_after(run.number, self.delivery.message.type)
            return Result(Outcome.FAILED, result.reason, error, wait, Answer.RETRY, run.number == 1)

        if not self._record(lambda: self.runs.end(run)):
            # The row is unreachable, or gone as after a COMMIT whose reply was lost. The next push decides.
            return Result(Outcome.FAILED, result.reason, error, 0, Answer.RETRY, is_notable=True)
        count = "1 attempt" if run.number == 1 else f"{run.number} attempts"
        return self._give_up(
            error, result.reason if is_rejected else f"gave up after {count}: {result.reason}"
        )

    def _record(self, write: Callable[[], bool | None]) -> bool | None:
        """A run whose end cannot be recorded counts as crashed when its lease ends."""
        try:
            return write()
        except Exception as error:
            reason = f"cannot record the end of the run ({self.judge.describe(error)})"
            self._report(Result(Outcome.FAILED, reason, error, is_notable=False))
            return False

    def _give_up(self, error: Exception, reason: str) -> Result:
        if not self.limits.on_give_up:
            return Result(Outcome.REJECTED, reason, error)

        try:
            with self.markers.begin(None) as transaction:
                self.runs.give_up(transaction, self.delivery.marker)
                self.call_back(transaction, error)
                self.runs.confirm_give_up(transaction, self.delivery.marker.key)
        except KeyHeldError as held:
            return self.judge.attempt(self.delivery, held)
        except Exception as failure:
            self._report(Result(Outcome.FAILED, reason, error, is_notable=not isinstance(error, RunFailed)))
            reason = f"the give-up callback failed ({self.judge.describe(failure)})"
            return Result(Outcome.FAILED, reason, failure, is_notable=True)
        return Result(Outcome.REJECTED, reason, error, answer=Answer.GIVEN_UP)

    def _report(self, result: Result) -> None:
        report(self.consumer, self.delivery.message, result)
