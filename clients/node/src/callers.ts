// Notices two places that pass the same key to `once`, such as two listeners of one event.

const KEYS_MAX = 1000;

/** Remembers the source text of the function that each of the latest keys came with. */
export class Callers {
  readonly #sources = new Map<string, string>();

  /** Returns both source texts if the key came with another function before. */
  collision(key: string, work: (tx: never) => unknown): string[] | undefined {
    const source = String(work);
    const first = this.#sources.get(key) ?? source;
    this.#sources.set(key, first);
    for (const oldest of this.#sources.keys()) {
      if (this.#sources.size <= KEYS_MAX) break;
      this.#sources.delete(oldest);
    }
    return first === source ? undefined : [first, source].sort();
  }
}
