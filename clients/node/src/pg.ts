import type { ClientBase, Pool } from "pg";
import { type Driver, type Guard, type Isolation, override, refused } from "./driver.js";
import { databaseCode } from "./errors.js";
import { requireLibrary } from "./libraries.js";
import { watchPool } from "./outside.js";
import { PreparedStatements } from "./pg-prepared.js";
import type { Work } from "./scope.js";
import { Store, type StoreOptions } from "./store.js";
import { describePgPool } from "./worker/postgres-url.js";

const NO_ACTIVE_TRANSACTION = "25P01";

/** The error that has closed a connection. pg's later errors do not say why it is closed. */
const closedBy = new WeakMap<object, Error>();
/** A guarded client shares the entry of its original. */
const prepared = new WeakMap<object, PreparedStatements>();

/** Returns a store on node-postgres. Its transaction is a client on which BEGIN has run. */
export function pgStore(pool: Pool, options?: StoreOptions): Store<ClientBase> {
  requireLibrary("pg", pool, "connect");
  return watchPool(pool, new Store(pgDriver(pool), options));
}

/** @internal */
export function pgDriver(pool: Pool): Driver<ClientBase> {
  async function transaction<T>(work: Work<ClientBase, T>, isolation?: Isolation): Promise<T> {
    const client = await pool.connect();
    // Without a listener, a lost connection would end the process. The query that it affects still fails.
    const remember = (error: Error) => void (closedBy.has(client) || closedBy.set(client, error));
    client.on("error", remember);
    let isBroken = false;
    try {
      await client.query(isolation ? `BEGIN ISOLATION LEVEL ${isolation}` : "BEGIN");

      const value = await work(client);

      requireConnected(client);
      const { command } = await client.query("COMMIT");
      if (command !== "COMMIT") throw new Error("PostgreSQL rolled back, because a statement had failed");
      return value;
    } catch (error) {
      await client.query("ROLLBACK").catch(() => (isBroken = true));
      throw error;
    } finally {
      client.release(isBroken);
      if (!isBroken) client.off("error", remember);
    }
  }

  return {
    dialect: "postgres",
    detectsRollback: true,
    transaction,
    async isInTransaction(client) {
      requireLibrary("pg", client, "query");
      if ("totalCount" in client) return false; // a pool
      if (client.getTransactionStatus) return client.getTransactionStatus() !== "I";
      // Older versions of pg do not report the status.
      try {
        await client.query("SAVEPOINT consign_check; RELEASE SAVEPOINT consign_check");
        return true;
      } catch (error) {
        if (databaseCode(error) === NO_ACTIVE_TRANSACTION) return false;
        throw error;
      }
    },
    async query(client, sql, values) {
      requireConnected(client);
      return (await client.query<Record<string, unknown>>(sql, values)).rows;
    },
    execute: async (client, sql, values) => (await client.query(sql, values)).rowCount ?? 0,
    executePrepared: (client, statement, first) => preparedOn(client).execute(client, statement, first),
    describePool: () => describePgPool(pool),
    guard(client, guard) {
      const guarded = override(client, { ...refused(guard, "release", "end"), query: guardedQuery(client, guard) });
      prepared.set(guarded, preparedOn(client));
      return guarded;
    },
  };
}

function preparedOn(client: ClientBase): PreparedStatements {
  const statements = prepared.get(client) ?? new PreparedStatements();
  prepared.set(client, statements);
  return statements;
}

function requireConnected(client: ClientBase): void {
  const closed = closedBy.get(client);
  if (closed) throw closed;
}

/** A config object, or a cursor or a stream, which has `submit`. */
interface Statement {
  text?: string;
  submit?: unknown;
}

function guardedQuery(client: ClientBase, guard: Guard) {
  const send = client.query.bind(client) as (...values: unknown[]) => Promise<unknown>;
  return (statement: string | Statement, ...rest: unknown[]): unknown => {
    const isText = typeof statement === "string";
    const sql = isText ? statement : (statement.text ?? "");
    const sendAs = (text: string) => send(text === sql ? statement : text, ...rest);
    const callback = rest.find((each) => typeof each === "function") as
      ((error: unknown) => void) | undefined;
    if (!callback) return !isText && statement.submit ? sendAs(guard.check(sql)) : guard.run(sql, sendAs);
    try {
      return sendAs(guard.check(sql));
    } catch (error) {
      return process.nextTick(callback, error);
    }
  };
}
