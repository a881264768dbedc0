// Limits how long a push waits for a marker that another transaction has locked.
//
// consign repeats a push whose handler does not answer. Without a limit, each repetition would wait for that
// handler's marker with a connection of its own, until the application's pool is empty.
import type { Driver } from "./driver.js";
import { databaseCode } from "./errors.js";
import { RetryLaterError } from "./result.js";

// PostgreSQL's lock_not_available, and MySQL's ER_LOCK_WAIT_TIMEOUT and ER_QUERY_TIMEOUT.
const LOCK_TIMEOUTS = ["55P03", "1205", "3024"];
const RETRY_DELAY_MS = 15_000;
const MYSQL_LIMIT = "SET @consign_lock_wait = @@innodb_lock_wait_timeout, SESSION innodb_lock_wait_timeout = 1";
const MYSQL_RESTORE = "SET SESSION innodb_lock_wait_timeout = @consign_lock_wait";

export class MarkerLockedError extends RetryLaterError {
  override name = "MarkerLockedError";
  // `consign status` recognizes the text before the colon.
  override message = "the marker is locked: an earlier attempt may still be running";
}

export function throwIfLocked(cause: unknown): void {
  if (LOCK_TIMEOUTS.includes(databaseCode(cause) ?? "")) throw new MarkerLockedError(RETRY_DELAY_MS, { cause });
}

/**
 * The parts of an INSERT … SELECT. `limit` sets the limit before the marker is inserted, and `restore`, in RETURNING,
 * brings back the application's value. If no marker is inserted, the handler does not run, and the limit ends with
 * the transaction.
 */
export const POSTGRES_WAIT_LIMIT = {
  usual: "usual AS MATERIALIZED (SELECT current_setting('lock_timeout') AS timeout)",
  limit: "FROM usual WHERE set_config('lock_timeout', '1s', true) IS NOT NULL",
  restore: "set_config('lock_timeout', (SELECT timeout FROM usual), true)",
};

/** Waits for the marker's lock without changing the session. MySQL reads the first comment, MariaDB the last. */
export const LIMITED_MYSQL_SELECT = `SELECT /*+ MAX_EXECUTION_TIME(1000) */ 1 FROM @consumed_operation
  WHERE consumer_name = ? AND business_key = ? LOCK IN SHARE MODE /*M! WAIT 1 */`;

/** MySQL's timeout belongs to the session, so a rollback does not restore it. */
export async function limitMysqlWait<Tx, T>(driver: Driver<Tx>, tx: Tx, work: () => Promise<T>): Promise<T> {
  const restore = () => driver.query(tx, MYSQL_RESTORE, []);
  await driver.query(tx, MYSQL_LIMIT, []);

  let value: T;
  try {
    value = await work();
  } catch (error) {
    await restore().catch(() => {}); // the connection may be closed already
    throw error;
  }
  await restore();
  return value;
}
