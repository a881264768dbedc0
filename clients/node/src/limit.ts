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
   * not block its aggregate. If the last run has crashed, `error` is an `UnfinishedRunError`.
   */
  onGiveUp?: (tx: Tx, payload: Payload, error: unknown) => Promise<unknown>;
}

export interface Limit<Tx> extends Pick<LimitOptions<unknown, Tx>, "backoffMs" | "onGiveUp"> {
  attempts: number;
}

/** Checks the options. Returns `undefined` for a handler whose attempts consign counts. */
export function readLimit<Tx>(type: string, options: LimitOptions<unknown, Tx>, isTask: boolean): Limit<Tx> | undefined {
  const { attempts, backoffMs, timeoutMs, onGiveUp } = options;
  if (attempts !== undefined && !(Number.isSafeInteger(attempts) && attempts >= 1)) {
    throw new RangeError(`attempts of "${type}" is ${attempts}, but must be a whole number of at least 1`);
  }
  if (timeoutMs !== undefined && !(Number.isFinite(timeoutMs) && timeoutMs > 0 && timeoutMs <= TIMEOUT_MS_MAX)) {
    throw new RangeError(`timeoutMs of "${type}" is ${timeoutMs}, but must be above 0, and up to ${TIMEOUT_MS_MAX}`);
  }
  if (backoffMs !== undefined && typeof backoffMs !== "function") {
    throw new TypeError(`backoffMs of "${type}" must be a function, such as (failedRuns) => 5000 * failedRuns`);
  }
  if (onGiveUp !== undefined && typeof onGiveUp !== "function") {
    throw new TypeError(`onGiveUp of "${type}" must be a function of tx, the payload and the error`);
  }

  if (!isTask && !attempts && !backoffMs && !onGiveUp) return undefined;
  return { attempts: attempts ?? DEFAULT_ATTEMPTS, backoffMs, onGiveUp };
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
