// Counts the failures of messages, and decides between a retry and a rejection.

const ENTRIES_MAX = 1000;
const KINDS_PER_TYPE_MAX = 16;

export interface RetryOptions {
  /** The number of counted failures after which `handle` rejects a message. Default: 8. */
  attemptsMax?: number;
  /** The delay after the first failure. It doubles with each further one. Default: 1,000. */
  retryDelayMs?: number;
  /** The longest delay. Default: 30,000. */
  retryDelayMaxMs?: number;
}

export interface Failure {
  type: string;
  /** Tells the messages of a type apart. */
  key: string;
  /** Equal for errors that are alike. */
  kind: string;
}

/** `shared` is a retry beyond the limit, because other messages fail in the same way. */
export type Verdict =
  | { action: "retry" | "shared"; delayMs: number; isFirst: boolean }
  | { action: "reject"; count: number };

export class Failures {
  readonly firstDelayMs: number;
  readonly #delayMaxMs: number;
  readonly #attemptsMax: number;
  readonly #counts = new Map<string, { count: number; dueAt: number }>();
  /** Since each type's last applied message: for each kind of error, the only key that had it, or null. */
  readonly #kinds = new Map<string, Map<string, string | null>>();

  constructor({ attemptsMax = 8, retryDelayMs = 1000, retryDelayMaxMs = 30_000 }: RetryOptions) {
    for (const [name, value] of Object.entries({ attemptsMax, retryDelayMs, retryDelayMaxMs })) {
      if (!Number.isSafeInteger(value) || value < 1) {
        throw new RangeError(`${name} is ${value}, but must be a whole number of at least 1`);
      }
    }
    this.firstDelayMs = Math.min(retryDelayMs, retryDelayMaxMs);
    this.#delayMaxMs = retryDelayMaxMs;
    this.#attemptsMax = attemptsMax;
  }

  record(failure: Failure): Verdict {
    const isShared = this.#isShared(failure);
    const id = messageId(failure);
    const now = performance.now();
    const previous = this.#counts.get(id) ?? { count: 0, dueAt: now };
    // A loop that ignores the delay must not use up the attempts sooner.
    if (now < previous.dueAt) return { action: "retry", delayMs: Math.ceil(previous.dueAt - now), isFirst: false };
    const count = previous.count + 1;
    if (count >= this.#attemptsMax && !isShared) return { action: "reject", count };
    const delayMs = Math.min(this.firstDelayMs * 2 ** previous.count, this.#delayMaxMs);
    remember(this.#counts, id, { count, dueAt: now + delayMs }, ENTRIES_MAX);
    return { action: count >= this.#attemptsMax ? "shared" : "retry", delayMs, isFirst: count === 1 };
  }

  /** Forgets a message that was acknowledged or rejected. */
  settle(message: Pick<Failure, "type" | "key">, isApplied: boolean): void {
    this.#counts.delete(messageId(message));
    if (isApplied) this.#kinds.delete(message.type);
  }

  #isShared({ type, key, kind }: Failure): boolean {
    const kinds = this.#kinds.get(type) ?? new Map<string, string | null>();
    const isShared = kinds.has(kind) && kinds.get(kind) !== key;
    remember(kinds, kind, isShared ? null : key, KINDS_PER_TYPE_MAX);
    remember(this.#kinds, type, kinds, ENTRIES_MAX);
    return isShared;
  }
}

function messageId({ type, key }: Pick<Failure, "type" | "key">): string {
  return JSON.stringify([type, key]);
}

/** Sets an entry, and drops the one that was set longest ago if the map is too large. */
function remember<V>(map: Map<string, V>, key: string, value: V, sizeMax: number): void {
  map.delete(key);
  map.set(key, value);
  const [oldest = ""] = map.keys();
  if (map.size > sizeMax) map.delete(oldest);
}
