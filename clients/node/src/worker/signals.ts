import { exitCodeOf, WorkerError } from "./error.js";

export const STOP_SIGNALS = ["SIGTERM", "SIGINT"] as const;
// As in consign, signals within this interval count as one. `npm start` passes on a Ctrl-C that the
// terminal has also sent to the worker.
const DEBOUNCE_MS = 100;

/** Listens for the signals that stop a worker, until it is closed. */
export class StopSignals {
  /** Resolves at the first signal, or at `stop`. */
  readonly first: Promise<void>;
  /** Rejects at the second signal. */
  readonly second: Promise<never>;
  /** The first signal, once it has arrived. */
  received: NodeJS.Signals | undefined;
  isStopping = false;
  #receivedAt = 0;
  #drain = () => {};
  #force: (error: Error) => void = () => {};

  constructor() {
    this.first = new Promise((resolve) => (this.#drain = resolve));
    this.second = new Promise((_, reject) => (this.#force = reject));
    this.second.catch(() => {}); // the worker may not be waiting for it yet
    for (const signal of STOP_SIGNALS) process.on(signal, this.#receive);
  }

  /** Starts a graceful shutdown, as the first signal does. */
  stop(): void {
    this.isStopping = true;
    this.#drain();
  }

  close(): void {
    for (const signal of STOP_SIGNALS) process.off(signal, this.#receive);
  }

  readonly #receive = (signal: NodeJS.Signals): void => {
    if (!this.received) {
      this.received = signal;
      this.#receivedAt = performance.now();
      this.stop();
    } else if (performance.now() - this.#receivedAt >= DEBOUNCE_MS) {
      const message = "stopped at once by a second signal: unfinished events will be delivered again";
      this.#force(new WorkerError(message, exitCodeOf(signal)));
    }
  };
}
