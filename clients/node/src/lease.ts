// Renews the lease of a task's run, and reports when another run could begin.
import { LEASE_MS, type Run, type Runs } from "./runs.js";

const RENEWAL_MS = LEASE_MS / 3;
const RETRY_MS = 1000;
const TICK_MS = 1000;
/** The task then has the rest of the lease to stop, before another run can begin. */
const UNRENEWED_MS_MAX = 2 * RENEWAL_MS;

/**
 * Its timers inherit the caller's async context, in which the `around` hook has selected a tenant. They do not keep
 * the process alive for a task that hangs after its worker has stopped.
 */
export class Lease<Tx> {
  /** Set while the run's own `finish` has locked the row. */
  isPaused = false;
  #renewal: NodeJS.Timeout | undefined;
  // This timer is separate, because a renewal can hang.
  readonly #ticker = setInterval(() => this.#tick(), TICK_MS).unref();
  // This clock counts only ticks. Code that blocks the event loop delays the renewal, which has not failed then.
  #clock = 0;
  #renewedAt: number;
  #hasEnded = false;
  #lastError: unknown;

  /** `stop` may be called more than once. The renewals go on after it, because the code may too. */
  constructor(
    private readonly runs: Runs<Tx>,
    private readonly run: Run,
    private readonly stop: (reason: string, cause?: unknown) => void,
  ) {
    this.#renewedAt = -ageOf(run);
    this.#renewAfter(RENEWAL_MS - ageOf(run));
  }

  /** A renewal that is still running can do no harm, because it needs the run's token in the row. */
  end(): void {
    this.#hasEnded = true;
    clearTimeout(this.#renewal);
    clearInterval(this.#ticker);
  }

  #tick(): void {
    if (this.isPaused) return;
    this.#clock += TICK_MS;
    if (this.#clock - this.#renewedAt < UNRENEWED_MS_MAX) return;
    this.stop(`the run could not renew its lease for ${UNRENEWED_MS_MAX / 1000} seconds`, this.#lastError);
  }

  #renewAfter(delayMs: number): void {
    this.#renewal = setTimeout(() => void this.#renew(), Math.max(delayMs, 0)).unref();
  }

  async #renew(): Promise<void> {
    const beganAt = this.#clock;
    const onError = (error: unknown) => void (this.#lastError = error);
    const isHeld = this.isPaused ? undefined : await this.runs.renew(this.run).catch(onError);
    if (this.#hasEnded) return;

    if (isHeld) {
      this.#renewedAt = beganAt;
      this.#lastError = undefined;
      this.#renewAfter(RENEWAL_MS - ageOf(this.run));
    } else if (isHeld === undefined || this.isPaused) {
      this.#renewAfter(RETRY_MS);
    } else {
      this.end();
      this.stop("the run has lost its lease to another run");
    }
  }
}

export function needsRenewal(run: Run): boolean {
  return ageOf(run) >= RENEWAL_MS;
}

function ageOf({ leasedAt }: Run): number {
  return performance.now() - leasedAt;
}
