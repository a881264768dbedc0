// Answers a push for a task, or for a handler with a limit: begins a run, and retries or gives up after a failure.
// clients/tasks/README.md describes the protocol.
import type { FailureLog } from "./failure-log.js";
import { Lease, needsRenewal } from "./lease.js";
import { backoffAfter, type Limit } from "./limit.js";
import { MarkerLockedError } from "./lock-wait.js";
import type { Markers } from "./markers.js";
import { isFirstOrLastPush, pushAttempt, requeueTime } from "./message.js";
import { type Ack, ack, type Outcome, postpone } from "./outcome.js";
import { ExplainedError, type Reasons } from "./reasons.js";
import type { Delivery } from "./registry.js";
import { commitReopening } from "./reopening.js";
import { ConflictError, PartlyAppliedError, RejectError, RetryLaterError } from "./result.js";
import { type Ended, LEASE_MS, type Obstacle, type Run, RUNNING, type Runs, type State } from "./runs.js";
import type { Work } from "./scope.js";
import { type BoundTask, idempotencyKeyOf, runTask, TaskStoppedError } from "./task.js";

const BUSY_DELAY_MS = 5000;
const UNKNOWN = "the outcome is unknown, so ask the provider whether the call has succeeded";

class KeyHeldError extends MarkerLockedError {
  override name = "KeyHeldError";
  override message = "another run holds the key";

  constructor() {
    super(BUSY_DELAY_MS);
  }
}

/** A callback gets this error if the process that gives up has not seen the last run's own error. */
export class UnfinishedRunError extends ExplainedError {
  override name = "UnfinishedRunError";
}

type Limited<Tx> = Delivery<Tx> & { limit: Limit<Tx> };

export class Runner<Tx> {
  constructor(
    private readonly consumer: string,
    private readonly markers: Markers<Tx>,
    private readonly runs: Runs<Tx>,
    private readonly reasons: Reasons,
    private readonly log: FailureLog,
  ) {}

  /** Throws only errors that are no failure of a run, such as a conflict with an existing marker. */
  async push(delivery: Limited<Tx>): Promise<Outcome> {
    const { marker, message, limit, code } = delivery;
    let begun: Run | Ended | Obstacle;
    try {
      begun = await this.runs.begin({
        marker,
        attempts: limit.attempts,
        isTask: code.kind === "task",
        pushAttempt: pushAttempt(message),
        requeued: requeueTime(message),
        idempotencyKey: idempotencyKeyOf(this.consumer, marker),
      });
    } catch (error) {
      // No run has begun, so the answer is one that consign does not count.
      const reason = this.reasons.describe(error, "the database is failing");
      return { answer: "unavailable", reason, error, isError: isFirstOrLastPush(message) };
    }

    if (typeof begun === "string") return this.#answerObstacle(delivery, begun);
    if ("number" in begun) return this.#run(delivery, begun);
    if (begun.state === "given up") {
      const error = new UnfinishedRunError("the event was given up earlier: the log has the last run's error");
      return { answer: "given-up", reason: error.message, error, isError: false };
    }
    const error = new UnfinishedRunError(describeEarlierEnd(begun));
    return this.#giveUp(delivery, begun.state, `gave up: ${error.message}`, error);
  }

  /** Settles only when the application's code has ended. */
  async #run(delivery: Limited<Tx>, run: Run): Promise<Outcome> {
    const { marker, message, begin, code } = delivery;
    let outcome: Ack;
    try {
      if (code.kind === "task") {
        outcome = await this.#runTask(delivery, code.run, run);
      } else {
        const hasRun = await this.markers.apply(marker, begin, false, async (tx) => {
          if (!(await this.runs.take(tx, run))) throw new KeyHeldError();
          await code.run(tx, run.number);
        });
        outcome = ack(hasRun);
      }
    } catch (error) {
      return this.#fail(delivery, run, error);
    }

    // The marker has committed, so rows that remain are harmless.
    const warn = (cause: unknown) => this.log.warn(message, `cannot record the end of run ${run.number}`, cause);
    if (!run.hasDeletedRows) await this.runs.forget(marker).catch(warn);
    return outcome;
  }

  async #runTask(delivery: Limited<Tx>, task: BoundTask<Tx>, run: Run): Promise<Ack> {
    const { message, timeoutMs } = delivery;
    if (needsRenewal(run)) {
      // The reply to the run's COMMIT was late, so another run may have taken the key.
      const isHeld = await this.runs.renew(run).catch(() => false);
      if (!isHeld || needsRenewal(run)) throw new KeyHeldError();
    }

    const stop = new AbortController();
    const lease = new Lease(this.runs, run, (reason, cause) => {
      if (!stop.signal.aborted) this.log.warn(message, reason, cause);
      stop.abort(new TaskStoppedError(reason, { cause }));
    });
    const onTimeout = () => stop.abort(new TaskStoppedError(`the task has exceeded its timeout of ${timeoutMs} ms`));
    const timer = timeoutMs === undefined ? undefined : setTimeout(onTimeout, timeoutMs);

    try {
      return await runTask(task, {
        idempotencyKey: run.idempotencyKey,
        attempt: run.number,
        signal: stop.signal,
        message,
        commit: (work) => this.#finish(delivery, run, lease, work),
        onStopped: () => void (run.mayHaveSucceeded = true),
      });
    } finally {
      clearTimeout(timer);
      lease.end();
    }
  }

  async #finish({ marker, begin }: Limited<Tx>, run: Run, lease: Lease<Tx>, work: Work<Tx, unknown>): Promise<boolean> {
    const commit = async (each: Work<Tx, unknown>) => {
      try {
        return await this.markers.apply(marker, begin, false, async (tx) => {
          await this.runs.deleteInFinish(tx, run);
          lease.isPaused = Boolean(run.hasDeletedRows);
          await each(tx);
        });
      } catch (error) {
        lease.isPaused = run.hasDeletedRows = false;
        throw error;
      }
    };

    run.mayHaveSucceeded = true;
    const isDatabaseFailing = async () => (await this.markers.probe(marker)) === "unavailable";
    const hasRun = await commitReopening(commit, work, isDatabaseFailing);
    lease.end();
    return hasRun;
  }

  async #fail(delivery: Limited<Tx>, run: Run, error: unknown): Promise<Outcome> {
    const { message, limit } = delivery;
    // A task has already run when its `finish` finds the marker locked.
    const counts = !(error instanceof RetryLaterError) || (error instanceof MarkerLockedError && run.mayHaveSucceeded);
    const state = counts ? chooseState(limit, run, error) : "failed";
    const obstacle = await this.runs.end(run, state, Boolean(counts)).catch((cause: unknown): Obstacle => {
      this.log.warn(message, `cannot record the end of run ${run.number}`, cause);
      return "busy";
    });
    if (obstacle === "marked") return this.#answerObstacle(delivery, obstacle);
    if (!counts) return postpone(error);

    const isRejection = error instanceof RejectError;
    const failure = isRejection ? error.message : this.reasons.describe(error);
    if (state === "failed") {
      const onFault = (cause: unknown) => this.log.warn(message, "backoffMs has failed, so the default applies", cause);
      const delayMs = backoffAfter(limit, run.number, onFault);
      return { answer: "retry", reason: failure, error, delayMs, isError: run.number === 1 };
    }

    // A rejection must not lead to another run, even if the database is failing.
    const isConflict = error instanceof ConflictError || error instanceof PartlyAppliedError;
    if (isConflict || (isRejection && !limit.onGiveUp)) return { answer: "rejected", reason: failure, error };
    // The next push finds out from the row what is left to do.
    if (obstacle) return { answer: "retry", reason: failure, error, delayMs: LEASE_MS, isError: true };

    const count = run.number === 1 ? "1 attempt" : `${run.number} attempts`;
    return this.#giveUp(delivery, state, isRejection ? failure : `gave up after ${count}: ${failure}`, error);
  }

  async #giveUp(delivery: Limited<Tx>, state: State, failure: string, error: unknown): Promise<Outcome> {
    const { marker, message, payload, begin, limit } = delivery;
    const option = state === "unknown" ? "onUnknownOutcome" : "onGiveUp";
    const reason = state === "unknown" ? `${UNKNOWN}: ${failure}` : failure;
    const callback = limit[option];
    if (!callback) return { answer: "rejected", reason, error };

    let obstacle;
    try {
      obstacle = await this.runs.giveUp(marker, state, begin, (tx) => callback(tx, payload, error));
    } catch (cause) {
      // The next push has only an UnfinishedRunError, so the run's own error must be reported now.
      const isReported = error instanceof UnfinishedRunError;
      if (!isReported) this.log.record(message, { answer: "error", reason, error, isError: true });
      return { answer: "error", reason: this.reasons.describe(cause, `${option} failed`), error: cause, isError: true };
    }
    return obstacle ? this.#answerObstacle(delivery, obstacle) : { answer: "given-up", reason, error };
  }

  async #answerObstacle({ marker, begin }: Limited<Tx>, obstacle: Obstacle): Promise<Outcome> {
    if (obstacle === "busy") return postpone(new KeyHeldError());
    await this.markers.confirm(marker, begin, false);
    return ack(false);
  }
}

function chooseState<Tx>({ attempts }: Limit<Tx>, run: Run, error: unknown): State {
  if (error instanceof RejectError) return "ending";
  if (run.number < attempts) return "failed";
  return run.mayHaveSucceeded ? "unknown" : "ending";
}

function describeEarlierEnd({ earlierState }: Ended): string {
  return earlierState.startsWith(RUNNING)
    ? "the last run recorded no result, as when its process is killed or loses the database"
    : "the last run ended in an earlier push, so its error is only in the log";
}
