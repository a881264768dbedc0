// Recognizes a transaction that the database has ended because it was idle, as during a call to another service.
//
// The server reports that while no statement is running, so most libraries only say that the connection is closed.
import { causes, databaseCode } from "./errors.js";
import { ExplainedError } from "./reasons.js";
import { RejectError, RetryLaterError } from "./result.js";
import { type Begin, Scope } from "./scope.js";
import type { Store } from "./store.js";

// PostgreSQL's idle_in_transaction_session_timeout, and MySQL's ER_CLIENT_INTERACTION_TIMEOUT.
const IDLE_TIMEOUTS = ["25P03", "4031"];
/** If no statement was running, mysql2 has MySQL's number in the field `code`. */
const MYSQL2_TIMEOUT = 4031;
/** PgBouncer has no code of its own for its idle_transaction_timeout. */
const PGBOUNCER_TIMEOUT = "idle transaction timeout";
/** PostgreSQL's in_failed_sql_transaction, which proves that the connection is open. */
const ABORTED = "25P02";
const LIMIT_MS = {
  postgres: "SELECT setting FROM pg_settings WHERE name = 'idle_in_transaction_session_timeout'",
  mysql: "SELECT CONCAT(@@wait_timeout * 1000)",
};

class IdleTransactionError extends ExplainedError {
  override name = "IdleTransactionError";

  constructor(cause: unknown) {
    super(
      "the database ended the transaction, because it was idle for too long: call other services in a task " +
        "(inbox.task), which holds no transaction",
      { cause },
    );
  }
}

interface LostConnection {
  error: unknown;
  longestIdleMs: number;
}

/** Returns a `begin` whose error says so if idleness has ended the transaction. */
export function explainIdleEnd<Tx>(store: Store<Tx>, begin: Begin<Tx>): Begin<Tx> {
  return async (work) => {
    let lost: LostConnection | undefined;
    try {
      return await begin(async (tx) => {
        try {
          return await work(tx);
        } catch (error) {
          if (!isDecision(error)) lost = await findLostConnection(store);
          throw error;
        }
      });
    } catch (error) {
      if (isDecision(error)) throw error;
      const isIdle = reportsIdleness(error) || (lost && (await wasIdle(store, lost)));
      throw isIdle ? new IdleTransactionError(error) : error;
    }
  };
}

function isDecision(error: unknown): boolean {
  return error instanceof RejectError || error instanceof RetryLaterError;
}

async function findLostConnection<Tx>({ driver }: Store<Tx>): Promise<LostConnection | undefined> {
  const scope = Scope.current(driver);
  const longestIdleMs = scope?.root.idleTime.longestMs ?? 0;
  try {
    await scope?.ping();
    return undefined;
  } catch (error) {
    return databaseCode(error) === ABORTED ? undefined : { error, longestIdleMs };
  }
}

/** Without the server's own report, the transaction must have been idle for longer than the server allows. */
async function wasIdle<Tx>({ driver }: Store<Tx>, { error, longestIdleMs }: LostConnection): Promise<boolean> {
  if (reportsIdleness(error)) return true;
  // The store sees the application's statements only through a guard.
  if (!driver.guard) return false;

  const rows = await driver.transaction((tx) => driver.query(tx, LIMIT_MS[driver.dialect], [])).catch(() => []);
  const limitMs = Number(Object.values(rows[0] ?? {})[0]);
  return limitMs > 0 && longestIdleMs >= limitMs;
}

function reportsIdleness(error: unknown): boolean {
  if (IDLE_TIMEOUTS.includes(databaseCode(error) ?? "")) return true;
  return causes(error).some(({ code, message }) => code === MYSQL2_TIMEOUT || message === PGBOUNCER_TIMEOUT);
}
