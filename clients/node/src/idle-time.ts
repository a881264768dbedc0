/** Measures the longest time for which a transaction had no running statement. */
export class IdleTime {
  #running = 0;
  #idleSince: number | undefined;
  #longestMs = 0;

  get longestMs(): number {
    if (this.#running > 0 || this.#idleSince === undefined) return this.#longestMs;
    return Math.max(this.#longestMs, performance.now() - this.#idleSince);
  }

  async during<T>(statement: () => PromiseLike<T>): Promise<T> {
    this.#longestMs = this.longestMs;
    this.#running++;
    try {
      return await statement();
    } finally {
      this.#running--;
      this.#idleSince = performance.now();
    }
  }
}
