// Answers a push for a task, or for a handler with a limit: begins a run, and retries or gives up after a failure.
//
// Once a run counts, the answer must raise consign's attempt. Otherwise the next push would have attempt 1 again,
// and would be taken for a requeue. So a run is never answered with `unavailable`.
import type { FailureLog } from "./failure-log.js";
import { Lease } from "./lease.js";
import { backoffAfter, type Limit } from "./limit.js";
import { MarkerLockedError } from "./lock-wait.js";
import type { Markers } from "./markers.js";
import { isFirstOrLastPush, pushAttempt } from "./message.js";
import { type Ack, ack, type Outcome, postpone } from "./outcome.js";
import { ExplainedError, type Reasons } from "./reasons.js";
import type { Delivery } from "./registry.js";
import { commitReopening } from "./reopening.js";
import { ConflictError, PartlyAppliedError, RejectError, RetryLaterError } from "./result.js";
import { type End, LEASE_MS, type Run, type Runs, type Start } from "./runs.js";
import type { Work } from "./scope.js";
import { type BoundTask, idempotencyKeyOf, runTask, TaskStoppedError } from "./task.js";

const BUSY_DELAY_MS = 5000;

class KeyHeldError extends MarkerLockedError {
  override name = "KeyHeldError";
  override message = "another run holds the key";

  constructor() {
    super(BUSY_DELAY_MS);
  }
}

/** `onGiveUp` gets this error if the process that gives up has not seen the last run's own error. */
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
    const { marker, message, limit } = delivery;
    const startsOver = pushAttempt(message) === 1;
    let start: Start;
    try {
      start = await this.runs.begin(marker, { attempts: limit.attempts, startsOver });
    } catch (error) {
      // Any other answer would raise consign's attempt, and the next push would not look like a requeue.
      const reason = this.reasons.describe(error, "the database is failing");
      return { answer: "unavailable", reason, error, isError: isFirstOrLastPush(message) };
    }

    switch (start.kind) {
      case "run":
        return this.#run(delivery, start.run).catch((error: unknown) => this.#fail(delivery, start.run, error));
      case "marked":
        return this.#answerMarked(delivery);
      case "busy":
        return postpone(new KeyHeldError());
      case "given up": {
        const error = new UnfinishedRunError("the event was given up earlier: the log has the last run's error");
        return { answer: "given-up", reason: error.message, error, isError: false };
      }
      case "used up": {
        const error = new UnfinishedRunError(describeEarlierEnd(start));
        return this.#giveUp(delivery, `gave up: ${error.message}`, error);
      }
    }
  }

  /** Settles only when the application's code has ended. */
  async #run(delivery: Limited<Tx>, run: Run): Promise<Ack> {
    const { begin, code } = delivery;
    if (code.kind === "task") return this.#runTask(delivery, code.run, run);

    const hasRun = await this.runs.finish(run, begin, async (tx) => {
      if (!(await this.runs.hold(tx, run))) throw new KeyHeldError();
      await code.run(tx, run.number);
    });
    return ack(hasRun);
  }

  async #runTask({ marker, message, begin, timeoutMs }: Limited<Tx>, task: BoundTask<Tx>, run: Run): Promise<Ack> {
    const stop = new AbortController();
    const lease = new Lease(this.runs, run, (reason, cause) => {
      this.log.warn(message, reason, cause);
      stop.abort(new TaskStoppedError(reason, { cause }));
    });
    const onTimeout = () => stop.abort(new TaskStoppedError(`the task has exceeded its timeout of ${timeoutMs} ms`));
    const timer = timeoutMs === undefined ? undefined : setTimeout(onTimeout, timeoutMs);

    const commit = async (work: Work<Tx, unknown>) => {
      const isDatabaseFailing = async () => (await this.markers.probe(marker)) === "unavailable";
      const hasRun = await commitReopening<Tx>((each) => this.runs.finish(run, begin, each), work, isDatabaseFailing);
      lease.end();
      return hasRun;
    };
    try {
      const idempotencyKey = idempotencyKeyOf(this.consumer, marker);
      return await runTask(task, { idempotencyKey, attempt: run.number, signal: stop.signal, message, commit });
    } finally {
      clearTimeout(timer);
      lease.end();
    }
  }

  async #fail(delivery: Limited<Tx>, run: Run, error: unknown): Promise<Outcome> {
    const { message, limit } = delivery;
    const end = chooseEnd(delivery, run, error);
    const recorded = await this.runs.end(run, end).catch((cause: unknown) => {
      this.log.warn(message, `cannot record the end of run ${run.number}`, cause);
    });
    if (recorded === "marked") return this.#answerMarked(delivery);
    if (end === "returned") return postpone(error as RetryLaterError);

    const isRejection = error instanceof RejectError;
    const failure = isRejection ? error.message : this.reasons.describe(error);
    if (end === "failed") {
      const onFault = (cause: unknown) => this.log.warn(message, "backoffMs has failed, so the default applies", cause);
      const delayMs = backoffAfter(limit, run.number, onFault);
      return { answer: "retry", reason: failure, error, delayMs, isError: run.number === 1 };
    }

    const count = run.number === 1 ? "1 attempt" : `${run.number} attempts`;
    const reason = isRejection ? failure : `gave up after ${count}: ${failure}`;
    // A rejection must not lead to another run, even if the database is failing.
    if (isRejection && (end === "deleted" || !limit.onGiveUp)) return { answer: "rejected", reason, error };
    if (recorded === "ended") return this.#giveUp(delivery, reason, error);
    // The next push finds out from the row what is left to do.
    return { answer: "retry", reason: failure, error, delayMs: LEASE_MS, isError: true };
  }

  async #giveUp(delivery: Limited<Tx>, reason: string, error: unknown): Promise<Outcome> {
    const { marker, message, payload, begin } = delivery;
    const { onGiveUp } = delivery.limit;
    if (!onGiveUp) return { answer: "rejected", reason, error };

    let result;
    try {
      result = await this.runs.giveUp(marker, begin, (tx) => onGiveUp(tx, payload, error));
    } catch (cause) {
      // The next push has only an UnfinishedRunError, so the run's own error must be reported now.
      const isReported = error instanceof UnfinishedRunError;
      if (!isReported) this.log.record(message, { answer: "error", reason, error, isError: true });
      return { answer: "error", reason: this.reasons.describe(cause, "onGiveUp failed"), error: cause, isError: true };
    }

    if (result === "marked") return this.#answerMarked(delivery);
    return result === "busy" ? postpone(new KeyHeldError()) : { answer: "given-up", reason, error };
  }

  async #answerMarked({ marker, begin }: Limited<Tx>): Promise<Ack> {
    await this.markers.confirm(marker, begin, false);
    return ack(false);
  }
}

function chooseEnd<Tx>({ code, limit }: Limited<Tx>, run: Run, error: unknown): End {
  // A task has already run when its `finish` meets a locked marker.
  const hasRun = code.kind === "task" && error instanceof MarkerLockedError;
  if (error instanceof RetryLaterError && !hasRun) return "returned";
  if (error instanceof ConflictError || error instanceof PartlyAppliedError) return "deleted";
  // The row stays after the last run too. Without it, a push whose answer consign has missed would start anew.
  return error instanceof RejectError || run.number >= limit.attempts ? "ending" : "failed";
}

function describeEarlierEnd({ runs, after }: Extract<Start, { kind: "used up" }>): string {
  switch (after) {
    case "running":
      return `run ${runs} was the last, and did not finish: its process crashed, or lost the database`;
    case "failed":
      return `${runs} runs have failed, and the limit allows no more: the log has their errors`;
    case "ending":
      return `run ${runs} was the last, and ended in an earlier push: the log has its error`;
  }
}
