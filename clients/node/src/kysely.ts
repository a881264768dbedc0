import { randomUUID } from "node:crypto";
import type { Dialect, Driver, Guard, Isolation, Value } from "./driver.js";
import { requireLibrary } from "./libraries.js";
import { Store, type StoreOptions } from "./store.js";

export interface KyselyStoreOptions extends StoreOptions {
  dialect: Dialect;
}

/** The part of Kysely's transaction builder that the store uses. */
export interface TransactionBuilder<Tx> {
  setIsolationLevel(isolation: Isolation): TransactionBuilder<Tx>;
  execute<T>(work: (tx: Tx) => Promise<T>): Promise<T>;
}

const DERIVATIONS = ["withPlugin", "withPlugins", "withPluginAtFront", "withoutPlugins"] as const;
const NO_CHANGE = {
  transformQuery: ({ node }: { node: unknown }) => node,
  transformResult: ({ result }: { result: unknown }) => Promise.resolve(result),
};

interface Executor extends Record<(typeof DERIVATIONS)[number], (plugin?: unknown) => Executor> {
  executeQuery(
    query: { sql: string },
    ...rest: unknown[]
  ): Promise<{ rows: Record<string, unknown>[]; numAffectedRows?: bigint }>;
}
interface Internals {
  getExecutor(): Executor;
  withPlugin(plugin: unknown): Internals;
}

/** Returns a store on Kysely. Its transaction is the argument of a `transaction().execute` function. */
export function kyselyStore<Tx extends { isTransaction: boolean }>(
  db: { transaction(): TransactionBuilder<Tx> },
  options: KyselyStoreOptions,
): Store<Tx> {
  requireLibrary("Kysely", db, "getExecutor");
  const send = (tx: Tx, sql: string, parameters: Value[]) => {
    // What CompiledQuery.raw returns. Importing Kysely could load a second copy of it.
    const query = { kind: "RawNode", sqlFragments: [sql], parameters: [] };
    const compiled = { sql, parameters, query, queryId: { queryId: randomUUID() } };
    return (tx as Tx & Internals).getExecutor().withoutPlugins().executeQuery(compiled, compiled.queryId);
  };
  const driver: Driver<Tx> = {
    dialect: options.dialect,
    transaction: (work, isolation) =>
      (isolation ? db.transaction().setIsolationLevel(isolation) : db.transaction()).execute(work),
    isInTransaction(tx) {
      requireLibrary("Kysely", tx, "getExecutor");
      return tx.isTransaction;
    },
    query: async (tx, sql, values) => (await send(tx, sql, values)).rows,
    execute: async (tx, sql, values) => Number((await send(tx, sql, values)).numAffectedRows),
    guard(tx, guard) {
      const copy = (tx as Tx & Internals).withPlugin(NO_CHANGE); // has its own executor
      guardExecutor(copy.getExecutor(), guard);
      return copy as Tx & Internals;
    },
  };
  return new Store(driver, options);
}

function guardExecutor(executor: Executor, guard: Guard): Executor {
  const send = executor.executeQuery.bind(executor);
  executor.executeQuery = (query, ...rest) => guard.run(query.sql, (sql) => send({ ...query, sql }, ...rest));
  for (const name of DERIVATIONS) {
    const derive = executor[name].bind(executor);
    executor[name] = (plugin) => guardExecutor(derive(plugin), guard);
  }
  return executor;
}
