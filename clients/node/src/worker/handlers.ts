// Keeps stuck handlers from taking the whole connection pool. consign limits the handlers that run, but stops
// counting one five minutes after its timeout. Only the worker knows that such a handler is still running.
import { setTimeout as sleep } from "node:timers/promises";
import { type Reply, reply } from "../http.js";
import type { Push } from "../registry.js";
import type { Config } from "./config.js";

const POLL_MS = 20;
const STUCK = "earlier handlers of this event type are stuck: restart the worker";

export class RunningHandlers {
  onException: Push["onException"];
  readonly #running = new Set<{ type: string; deadline: number }>();

  constructor(private readonly config: Config) {}

  /** True if every slot has a handler that is past its timeout. */
  get isStuck(): boolean {
    return this.#overdue().length >= this.config.concurrency;
  }

  /** The time until the last running handler reaches its timeout. */
  get remainingMs(): number {
    return Math.max(0, ...[...this.#running].map(({ deadline }) => deadline - performance.now()));
  }

  /** Runs a handler, unless it cannot start within its timeout. */
  async admit(type: string, handle: (push: Push) => Promise<Reply>): Promise<Reply> {
    const timeoutMs = this.config.timeoutMsOf(type);
    const waitEnds = performance.now() + timeoutMs;
    while (!this.#mayStart(type)) {
      // This answer pauses only its event type, and counts no attempt.
      if (performance.now() >= waitEnds) return reply(503, STUCK, { "retry-after": "15" });
      await sleep(POLL_MS);
    }

    const handler = { type, deadline: performance.now() + timeoutMs };
    this.#running.add(handler);
    return handle({ timeoutMs, onException: this.onException }).finally(() => this.#running.delete(handler));
  }

  /** Only a type without an overdue handler may exceed the concurrency. */
  #mayStart(type: string): boolean {
    return this.#running.size < this.config.concurrency || this.#overdue().every((other) => other.type !== type);
  }

  #overdue(): { type: string }[] {
    const now = performance.now();
    return [...this.#running].filter(({ deadline }) => deadline <= now);
  }
}
