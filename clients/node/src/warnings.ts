const SUBJECTS_MAX = 1000;

export interface Logger {
  warn(message: string, error?: unknown): void;
  /** Gets an event's first failure and its last. Default: `warn`. */
  error?(message: string, error?: unknown): void;
}

/** Reports each mistake in the application's code once. */
export class Warnings {
  readonly #reported = new Set<string>();

  constructor(readonly logger: Logger) {}

  once(message: string): void {
    if (this.#reported.has(message) || this.#reported.size >= SUBJECTS_MAX) return;
    this.#reported.add(message);
    this.logger.warn(message);
  }
}
