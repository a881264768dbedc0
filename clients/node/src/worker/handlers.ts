// Keeps stuck handlers from taking the whole connection pool. consign limits the handlers that run, but stops
// counting one five minutes after its timeout. Only the worker knows that such a handler is still running.
import { setTimeout as sleep } from "node:timers/promises";
import { type Reply, reply } from "../http.js";

const POLL_MS = 20;
const STUCK = "earlier handlers of this event type are stuck: restart the worker";

export class RunningHandlers {
  readonly #running = new Set<{ type: string; deadline: number }>();

  constructor(
    private readonly concurrency: number,
    private readonly timeoutMs: number,
  ) {}

  /** Runs a handler, unless it cannot start within the timeout. */
  readonly admit = async (type: string, handle: () => Promise<Reply>): Promise<Reply> => {
    const waitEnds = performance.now() + this.timeoutMs;
    while (!this.#mayStart(type)) {
      // This answer pauses only its event type, and counts no attempt.
      if (performance.now() >= waitEnds) return reply(503, STUCK, { "retry-after": "15" });
      await sleep(POLL_MS);
    }

    const handler = { type, deadline: performance.now() + this.timeoutMs };
    this.#running.add(handler);
    return handle().finally(() => this.#running.delete(handler));
  };

  /** Only a type without an overdue handler may exceed the concurrency. */
  #mayStart(type: string): boolean {
    if (this.#running.size < this.concurrency) return true;
    const now = performance.now();
    return [...this.#running].every((other) => other.type !== type || now < other.deadline);
  }
}
