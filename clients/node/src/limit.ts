// The options with which a task or a handler limits its runs.

const DEFAULT_ATTEMPTS = 10;
const DAY_MS = 24 * 60 * 60 * 1000;
/** consign waits no longer for a retry. */
const BACKOFF_MS_MAX = 365 * DAY_MS;
/** Node's timers cannot wait longer. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1;

/** A task always has a limit. A handler has one if it sets `attempts`, `backoffMs` or `onGiveUp`. */
export interface LimitOptions<Payload, Tx> {
  /** The number of runs after which the event becomes a dead letter. Default: 10. */
  attempts?: number;
  /**
   * Returns the delay before the next run, which is rounded up to whole seconds. Default: about 10 seconds after the
   * first run, and three times as long after each further one, up to a day.
   */
  backoffMs?: (failedRuns: number) => number;
  /** How long a run may take. Default: the worker's `timeoutMs`. In an endpoint, a task then has no timeout. */
  timeoutMs?: number;
  /**
   * Records the failure in its own transaction, after the last run or a `RejectError`. The dead letter then does
   * not block its aggregate. For a task, it runs only if the task's own code has failed.
   */
  onGiveUp?: Callback<Payload, Tx>;
}

/** If the process has not seen the last run's error, as after a crash, `error` is an `UnfinishedRunError`. */
export type Callback<Payload, Tx> = (tx: Tx, payload: Payload, error: unknown) => Promise<unknown>;

export interface TaskLimitOptions<Payload, Tx> extends LimitOptions<Payload, Tx> {
  /**
   * Runs in place of `onGiveUp` if the last run has crashed or was stopped, or its `finish` has failed. The provider
   * may then have acted. Without this callback, the event's dead letter blocks its aggregate.
   */
  onUnknownOutcome?: Callback<Payload, Tx>;
}

export interface Limit<Tx> extends Pick<TaskLimitOptions<unknown, Tx>, "backoffMs" | "onGiveUp" | "onUnknownOutcome"> {
  attempts: number;
}

/** Checks the options. Returns `undefined` for a handler whose attempts consign counts. */
export function readLimit<Tx>(
  type: string,
  options: TaskLimitOptions<unknown, Tx>,
  isTask: boolean,
): Limit<Tx> | undefined {
  const { attempts, backoffMs, timeoutMs, onGiveUp, onUnknownOutcome } = options;
  if (attempts !== undefined && !(Number.isSafeInteger(attempts) && attempts >= 1)) {
    throw new RangeError(`attempts of "${type}" is ${attempts}, but must be a whole number of at least 1`);
  }
  if (timeoutMs !== undefined && !(Number.isFinite(timeoutMs) && timeoutMs > 0 && timeoutMs <= TIMEOUT_MS_MAX)) {
    throw new RangeError(`timeoutMs of "${type}" is ${timeoutMs}, but must be above 0, and up to ${TIMEOUT_MS_MAX}`);
  }
  if (backoffMs !== undefined && typeof backoffMs !== "function") {
    throw new TypeError(`backoffMs of "${type}" must be a function, such as (failedRuns) => 5000 * failedRuns`);
  }
  for (const [name, callback] of Object.entries({ onGiveUp, onUnknownOutcome })) {
    if (callback === undefined || typeof callback === "function") continue;
    throw new TypeError(`${name} of "${type}" must be a function of tx, the payload and the error`);
  }
  if (onUnknownOutcome && !isTask) {
    throw new TypeError(`onUnknownOutcome of "${type}" needs a task, because a failed handler rolls back: use onGiveUp`);
  }

  if (!isTask && !attempts && !backoffMs && !onGiveUp) return undefined;
  return { attempts: attempts ?? DEFAULT_ATTEMPTS, backoffMs, onGiveUp, onUnknownOutcome };
}

/** Returns the delay after a failed run. If the application's function fails, this calls `onFault`. */
export function backoffAfter<Tx>(limit: Limit<Tx>, failedRuns: number, onFault: (error: unknown) => void): number {
  try {
    if (limit.backoffMs) return checkBackoff(limit.backoffMs(failedRuns));
  } catch (error) {
    onFault(error);
  }
  // The jitter spreads the retries of events that have failed together.
  return Math.min(10_000 * 3 ** (failedRuns - 1) * (0.75 + Math.random() / 4), DAY_MS);
}

function checkBackoff(delayMs: number): number {
  if (Number.isFinite(delayMs) && delayMs >= 0 && delayMs <= BACKOFF_MS_MAX) return delayMs;
  throw new RangeError(`the delay is ${delayMs}, but must be a number from 0 to ${BACKOFF_MS_MAX} (365 days)`);
}
