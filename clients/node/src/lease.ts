// Renews the lease of a task's run, and reports when another run could begin.
import { LEASE_MS, type Run, type Runs } from "./runs.js";

const RENEWAL_MS = LEASE_MS / 3;
const RETRY_MS = 1000;
const TICK_MS = 1000;
/**
 * This leaves a task five seconds to stop before its lease ends. The lease counts ticks and not time, because
 * code that blocks the event loop delays the renewal, which has not failed then.
 */
const DOUBT_TICKS = (LEASE_MS - 5000) / TICK_MS;

/**
 * Its timers inherit the caller's async context, in which the `around` hook has selected a tenant. They do not keep
 * the process alive for a task that hangs after its worker has stopped.
 */
export class Lease<Tx> {
  #renewal: NodeJS.Timeout | undefined;
  // This timer is separate, because a renewal can hang.
  readonly #ticker = setInterval(() => this.#tick(), TICK_MS).unref();
  #unrenewedTicks = 0;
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
    clearInterval(this.#ticker);
  }

  #tick(): void {
    if (++this.#unrenewedTicks !== DOUBT_TICKS) return;
    this.onDoubt(`the run could not renew its lease for ${(DOUBT_TICKS * TICK_MS) / 1000} seconds`, this.#lastError);
  }

  #extended(leasedAt: number): void {
    this.#lastError = undefined;
    this.#renewAfter(Math.max(leasedAt + RENEWAL_MS - performance.now(), 0));
  }

  #renewAfter(delayMs: number): void {
    this.#renewal = setTimeout(() => void this.#renew(), delayMs).unref();
  }

  async #renew(): Promise<void> {
    const earlierTicks = this.#unrenewedTicks;
    const result = await this.runs.renew(this.run).catch((error: unknown) => void (this.#lastError = error));
    if (this.#hasEnded) return;

    if (typeof result === "number") {
      this.#unrenewedTicks -= earlierTicks;
      return this.#extended(result);
    }
    // The run's own `finish` may have deleted the row, and then ends the lease in a moment.
    if (result !== "taken") return this.#renewAfter(RETRY_MS);
    this.end();
    this.onDoubt("the run has lost its lease to another run");
  }
}
