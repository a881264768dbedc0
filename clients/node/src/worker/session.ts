// Finds where the store's connections look for consign's tables. The pool's settings may not show that, because a
// hook can change each new connection.
import type { Store } from "../store.js";
import { cannotUseDatabase } from "./error.js";
import type { WorkerOptions } from "./options.js";

const POSTGRES_SETTINGS = "SELECT array_to_string(current_schemas(false), ', ') AS search_path";
const MYSQL_SETTINGS = "SELECT DATABASE() AS db, @@session.time_zone AS own, @@global.time_zone AS usual";

export interface Session {
  /** On PostgreSQL. */
  searchPath?: string;
  /** On MySQL, where it replaces the URL's database. */
  database?: string;
  /** On MySQL, if it is not the server's. An event's due time is in the zone of the session that wrote it. */
  timeZone?: string;
}

export async function readSession<Tx>(store: Store<Tx>, { databaseUrl }: WorkerOptions): Promise<Session> {
  const { schema } = store;
  if (store.driver.dialect === "postgres") {
    // With `public` in the path, consign could find another inbox's tables there.
    if (schema) return { searchPath: schema };
    const [searchPath] = await ask(store, POSTGRES_SETTINGS);
    return { searchPath };
  }

  // An inbox whose `around` hook selects the database cannot connect here.
  if (databaseUrl) return { database: schema };
  const [database, own, usual] = await ask(store, MYSQL_SETTINGS);
  return { database: schema ?? database, timeZone: own === usual ? undefined : own };
}

async function ask<Tx>({ driver }: Store<Tx>, sql: string): Promise<(string | undefined)[]> {
  try {
    const [row = {}] = await driver.transaction((tx) => driver.query(tx, sql, []));
    return Object.values(row).map((cell) => (cell as string | Buffer | null)?.toString() || undefined);
  } catch (cause) {
    throw cannotUseDatabase(cause);
  }
}
