"""The push of a task or a limited handler: begins a run, and records how it ended.

clients/tasks/README.md describes the protocol.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Generic

from ._driver import Transaction
from ._errors import DENIED, NO_SUCH_TABLE, database_code
from ._job import derive_idempotency_key
from ._judge import Judge
from ._lock_wait import BusyError, MarkerLockedError
from ._markers import Markers
from ._message import read_number
from ._registration import Callback, Delivery, Limits
from ._report import report
from ._result import Answer, Conflict, Outcome, PartlyApplied, Reject, Result, RetryLater, RunFailed
from ._runs import LEASE_SECONDS, RUNNING, TABLE, Ended, Obstacle, Request, Run, Runs, State

_UNKNOWN = "the outcome is unknown, so ask the provider whether the call has succeeded"


class KeyHeldError(BusyError):
    def __init__(self) -> None:
        super().__init__("another run holds the key", 5)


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
    call_back: Callable[[Callback, Transaction, Exception], None]

    def deliver(self) -> Result:
        marker, message = self.delivery.marker, self.delivery.message
        request = Request(
            marker,
            self.limits.attempts,
            self.delivery.handler.is_task,
            message.attempt,
            read_number(message.headers, "consign-requeued") or 0,
            derive_idempotency_key(self.consumer, marker),
        )
        try:
            begun = self.runs.begin(request)
        except Exception as error:
            return self._judge_begin(error)

        match begun:
            case Run():
                return self._run(begun)
            case Obstacle():
                return self._judge_obstacle(begun)
            case Ended(State.GIVEN_UP):  # consign has not received the earlier answer
                reason = "gave up in an earlier push, whose error is in the log"
                return Result(Outcome.REJECTED, reason, answer=Answer.GIVEN_UP, is_notable=False)
            case Ended():
                lost = RunFailed(_describe_earlier_end(begun.earlier_state))
                return self._give_up(begun.state, lost, f"gave up: {lost}")

    def _judge_begin(self, error: Exception) -> Result:
        """No run has begun, so the answer is one that consign does not count."""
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

    def _judge_obstacle(self, obstacle: Obstacle) -> Result:
        def refuse(_: Transaction) -> None:  # the marker has just been deleted
            raise KeyHeldError

        if obstacle == Obstacle.BUSY:
            return self.judge.attempt(self.delivery, KeyHeldError())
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
            return self._record_failure(run, error)

        if not run.has_deleted_rows:
            try:
                self.runs.forget(run.marker)
            except Exception as error:  # the marker has committed, so the rows are harmless
                self._report_unrecorded(error)
        return result

    def _record_failure(self, run: Run, error: Exception) -> Result:
        # A task has already run when its `finish` finds the marker locked.
        counts = not isinstance(error, RetryLater) or (
            isinstance(error, MarkerLockedError) and run.may_have_succeeded
        )
        state = self._choose_state(run, error) if counts else State.FAILED
        try:
            obstacle = self.runs.end(run, state, counts)
        except Exception as failure:
            self._report_unrecorded(failure)
            obstacle = Obstacle.BUSY
        if obstacle == Obstacle.MARKED:
            return self._judge_obstacle(obstacle)

        result = self.judge.attempt(self.delivery, error)
        if not counts:
            return result
        if state == State.FAILED:
            wait = self.limits.wait_after(run.number, self.delivery.message.type)
            return Result(Outcome.FAILED, result.reason, error, wait, Answer.RETRY, run.number == 1)

        # A rejection must not lead to another run, even if the database is failing.
        is_rejection = isinstance(error, Reject)
        if isinstance(error, Conflict | PartlyApplied) or (is_rejection and not self.limits.on_give_up):
            return result
        if obstacle:  # the next push finds out from the row what is left to do
            return Result(Outcome.FAILED, result.reason, error, LEASE_SECONDS, Answer.RETRY, is_notable=True)

        count = "1 attempt" if run.number == 1 else f"{run.number} attempts"
        reason = result.reason if is_rejection else f"gave up after {count}: {result.reason}"
        return self._give_up(state, error, reason)

    def _choose_state(self, run: Run, error: Exception) -> State:
        if isinstance(error, Reject):
            return State.ENDING
        if run.number < self.limits.attempts:
            return State.FAILED
        return State.UNKNOWN if run.may_have_succeeded else State.ENDING

    def _give_up(self, state: State, error: Exception, reason: str) -> Result:
        if state == State.UNKNOWN:
            callback, reason = self.limits.on_unknown_outcome, f"{_UNKNOWN}: {reason}"
        else:
            callback = self.limits.on_give_up
        if callback is None:
            return Result(Outcome.REJECTED, reason, error)

        try:
            obstacle = self.runs.give_up(
                self.delivery.marker, state, lambda transaction: self.call_back(callback, transaction, error)
            )
        except Exception as failure:
            self._report(Result(Outcome.FAILED, reason, error, is_notable=not isinstance(error, RunFailed)))
            reason = f"the give-up callback failed ({self.judge.describe(failure)})"
            return Result(Outcome.FAILED, reason, failure, is_notable=True)
        if obstacle:
            return self._judge_obstacle(obstacle)
        return Result(Outcome.REJECTED, reason, error, answer=Answer.GIVEN_UP)

    def _report_unrecorded(self, error: Exception) -> None:
        reason = f"cannot record the end of the run ({self.judge.describe(error)})"
        self._report(Result(Outcome.FAILED, reason, error, is_notable=False))

    def _report(self, result: Result) -> None:
        report(self.consumer, self.delivery.message, result)


def _describe_earlier_end(state: str) -> str:
    if state.startswith(RUNNING):
        return "the last run recorded no result, as when its process is killed or loses the database"
    return "the last run ended in an earlier push, so its error is only in the log"
