// Renews the lease of a task's run, and reports when another run could begin.
import { LEASE_MS, type Run, type Runs } from "./runs.js";

const RENEWAL_MS = LEASE_MS / 3;
const RETRY_MS = 1000;
/** This leaves a task five seconds to stop before its lease ends. */
const DOUBT_MS = LEASE_MS - 5000;

/**
 * Its timers inherit the caller's async context, in which the `around` hook has selected a tenant. They do not keep
 * the process alive for a task that hangs after its worker has stopped.
 */
export class Lease<Tx> {
  #renewal: NodeJS.Timeout | undefined;
  #doubt: NodeJS.Timeout | undefined;
  #hasEnded = false;
  #lastError: unknown;

  /** `onDoubt` may be called more than once. The renewals go on after it, because the code may too. */
  constructor(
    private readonly runs: Runs<Tx>,
    private readonly run: Run,
    private readonly onDoubt: (reason: string, cause?: unknown) => void,
  ) {
    this.#extended(run.leasedAt);
  }

  /** A renewal that is still running can do no harm, because it needs the run's token in the row. */
  end(): void {
    this.#hasEnded = true;
    clearTimeout(this.#renewal);
    clearTimeout(this.#doubt);
  }

  #extended(leasedAt: number): void {
    const after = (delayMs: number) => Math.max(leasedAt + delayMs - performance.now(), 0);
    const reason = `the run could not renew its lease for ${DOUBT_MS / 1000} seconds`;
    this.#lastError = undefined;

    // This timer is separate, because a renewal can hang.
    clearTimeout(this.#doubt);
    this.#doubt = setTimeout(() => this.onDoubt(reason, this.#lastError), after(DOUBT_MS)).unref();
    this.#renewAfter(after(RENEWAL_MS));
  }

  #renewAfter(delayMs: number): void {
    this.#renewal = setTimeout(() => void this.#renew(), delayMs).unref();
  }

  async #renew(): Promise<void> {
    const result = await this.runs.renew(this.run).catch((error: unknown) => void (this.#lastError = error));
    if (this.#hasEnded) return;

    if (typeof result === "number") return this.#extended(result);
    // The run's own `finish` may have deleted the row, and then ends the lease in a moment.
    if (result !== "taken") return this.#renewAfter(RETRY_MS);
    this.end();
    this.onDoubt("the run has lost its lease to another run");
  }
}
