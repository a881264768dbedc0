// Notices a write that leaves the transaction of the calling code, and would commit by itself.
import { isWrite } from "./control.js";
import { Scope } from "./scope.js";
import type { Store } from "./store.js";
import type { Warnings } from "./warnings.js";

export const OUTSIDE_WRITE =
  "a write ran on another connection, outside the store's transaction, so a retry can repeat it: write " +
  "through tx, or call store.transaction(work, { independent: true })";

type Send = (...values: unknown[]) => unknown;

/** The warnings of each pool's stores, by their drivers. */
const watched = new WeakMap<object, WeakMap<object, Warnings>>();

/**
 * Wraps the pool's `query` and `execute`, because its events do not run in the caller's context. The wrapper
 * only warns, because the write may be unrelated work that has inherited the context.
 */
export function watchPool<Tx>(pool: object, store: Store<Tx>): Store<Tx> {
  (watched.get(pool) ?? wrap(pool)).set(store.driver, store.warnings);
  return store;
}

function wrap(pool: object): WeakMap<object, Warnings> {
  const warnings = new WeakMap<object, Warnings>();
  watched.set(pool, warnings);
  for (const name of ["query", "execute"]) {
    const send = Reflect.get(pool, name) as Send | undefined;
    if (!send) continue;
    const apply = (target: Send, self: unknown, values: unknown[]): unknown => {
      const driver = Scope.activeDrivers().findLast((each) => warnings.has(each));
      if (driver && isWrite(textOf(values[0]))) warnings.get(driver)?.once(OUTSIDE_WRITE);
      return Reflect.apply(target, self, values);
    };
    // A proxy keeps the function's properties, such as those of a test's mock.
    Reflect.set(pool, name, new Proxy(send, { apply }));
  }
  return warnings;
}

function textOf(statement: unknown): string {
  if (typeof statement === "string") return statement;
  const { text, sql } = (statement ?? {}) as { text?: string; sql?: string };
  return text ?? sql ?? "";
}
