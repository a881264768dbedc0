import type { Dialect, Store, StoreOptions } from "consign-outbox";

export const url = process.env.DATABASE_URL ?? "";
export const dialect: Dialect = url.startsWith("mysql:") ? "mysql" : "postgres";
/** This statement goes through an ORM's own API, whose errors may differ from those of raw queries. */
export const EXISTING_ACCOUNT = "INSERT INTO account VALUES (1, 0)";

/** A database library, as an application uses it. */
export interface Library<Tx> {
  store(options: StoreOptions): Store<Tx>;
  /** Has no open transaction. */
  autocommit: Tx;
  execute(tx: Tx, sql: string): Promise<unknown>;
  /** Inserts an account through the library's models, if it has any. */
  createAccount?(tx: Tx, id: number): Promise<unknown>;
  /** Opens a transaction without the store. */
  transaction(work: (tx: Tx) => Promise<unknown>): Promise<unknown>;
  /** Opens a transaction inside `tx` in the library's usual way. Default: BEGIN and COMMIT as text. */
  nest?(tx: Tx, work: (tx: Tx) => Promise<unknown>): Promise<unknown>;
  /** Default: COMMIT as text. */
  commit?(tx: Tx): Promise<unknown>;
}

/** The usual helper for a library without one (brianc/node-postgres#2231). */
export async function inTransaction<T>(
  execute: (sql: string) => Promise<unknown>,
  work: () => Promise<T>,
): Promise<T> {
  await execute("BEGIN");
  try {
    const value = await work();
    await execute("COMMIT");
    return value;
  } catch (error) {
    await execute("ROLLBACK");
    throw error;
  }
}
