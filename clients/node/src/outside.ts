// Notices a write that leaves the transaction of the calling code, and would commit by itself.
import { isWrite } from "./control.js";
import { Scope } from "./scope.js";
import type { Store } from "./store.js";

export const OUTSIDE_WRITE =
  "this write would commit on another connection, outside the store's transaction: write through tx or " +
  "store.current(), or call store.transaction(work, { independent: true })";

type Send = (...values: unknown[]) => unknown;

/** Each pool's stores, by their drivers. */
const watched = new WeakMap<object, WeakMap<object, () => void>>();

/**
 * Wraps the pool's `query` and `execute`, because its events do not run in the caller's context. Programs on
 * pg and mysql2 may rely on such a write, so they get a warning instead of an error.
 */
export function watchPool<Tx>(pool: object, store: Store<Tx>, reaction: "warn" | "refuse"): Store<Tx> {
  const reactions = watched.get(pool) ?? wrap(pool);
  reactions.set(store.driver, () =>
    reaction === "warn" ? store.warnings.once(OUTSIDE_WRITE) : Scope.active(store.driver)?.fail(OUTSIDE_WRITE),
  );
  return store;
}

function wrap(pool: object): WeakMap<object, () => void> {
  const reactions = new WeakMap<object, () => void>();
  watched.set(pool, reactions);
  for (const name of ["query", "execute"]) {
    const send = Reflect.get(pool, name) as Send | undefined;
    if (!send) continue;
    const apply = (target: Send, self: unknown, values: unknown[]): unknown => {
      const driver = Scope.activeDrivers().findLast((each) => reactions.has(each));
      if (driver && isWrite(textOf(values[0]))) reactions.get(driver)?.();
      return Reflect.apply(target, self, values);
    };
    // A proxy keeps the function's properties, such as those of a test's mock.
    Reflect.set(pool, name, new Proxy(send, { apply }));
  }
  return reactions;
}

function textOf(statement: unknown): string {
  if (typeof statement === "string") return statement;
  const { text, sql } = (statement ?? {}) as { text?: string; sql?: string };
  return text ?? sql ?? "";
}
