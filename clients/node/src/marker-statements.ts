// The statements that write a marker and its copy. Each finds its rows by the primary key.
import type { Dialect, Statement, Value } from "./driver.js";
import { causes, databaseCode } from "./errors.js";
import { POSTGRES_WAIT_LIMIT } from "./lock-wait.js";

export const MARKER_LOST =
  "the transaction ended inside the handler: do not roll back or hide a database error. " +
  "If consumed_operation has row security, it needs a policy for UPDATE";
export const OF_KEY = "consumer_name = ? AND business_key = ?";

const INTO_MARKER = "INTO @consumed_operation (consumer_name, business_key, event_id, fingerprint)";
const INTO_COPY = "INTO @consumed_operation (consumer_name, business_key, event_id, fingerprint, comparison_version)";
const KEEP_EXISTING = "ON CONFLICT DO NOTHING";
const SET_FINGERPRINT = "UPDATE @consumed_operation SET fingerprint = ?";
const INVALID_TEXT_REPRESENTATION = "22P02";

export const INSERT = `INSERT ${INTO_MARKER} VALUES (?, ?, ?, ?)`;
export const FINALIZE = `${SET_FINGERPRINT} WHERE ${OF_KEY} AND fingerprint = ?`;

export interface Row {
  name: string;
  key: string;
  id: string | null;
  fingerprint: string | null;
}

export interface PostgresInsert {
  limitsWait: boolean;
  /** Otherwise an existing marker is an error. A copy needs this. */
  keepsExisting: boolean;
  /** Is inserted only if the marker was. The statement's count is then that of the copies. */
  copy: Row | undefined;
}

export function insertMarker(marker: Row): Statement {
  return { sql: INSERT, values: valuesOf(marker) };
}

/** Waits for a transaction that is inserting either row. */
export function postgresInsertMarker(marker: Row, { limitsWait, keepsExisting, copy }: PostgresInsert): Statement {
  const { usual, limit, restore } = POSTGRES_WAIT_LIMIT;
  const onConflict = keepsExisting ? KEEP_EXISTING : "";
  const insert = limitsWait
    ? `INSERT ${INTO_MARKER} SELECT ?, ?, ?, ? ${limit} ${onConflict} RETURNING ${restore}`
    : `${INSERT} ${onConflict}${copy ? " RETURNING 1" : ""}`;
  if (!copy) return { sql: limitsWait ? `WITH ${usual} ${insert}` : insert, values: valuesOf(marker) };

  const sql = `WITH ${limitsWait ? `${usual}, ` : ""}marker AS (${insert})
    INSERT ${INTO_COPY} SELECT ?, ?, ?, ?, 0 FROM marker ${KEEP_EXISTING}`;
  return { sql, values: [...valuesOf(marker), ...valuesOf(copy)] };
}

export function insertCopy(copy: Row, dialect: Dialect): Statement {
  const row = `${INTO_COPY} VALUES (?, ?, ?, ?, 0)`;
  // IGNORE hides only a duplicate, because the table has just accepted these values.
  const sql = dialect === "mysql" ? `INSERT IGNORE ${row}` : `INSERT ${row} ${KEEP_EXISTING}`;
  return { sql, values: valuesOf(copy) };
}

/**
 * Replaces the provisional fingerprint in both rows. The cast fails if the marker no longer has that fingerprint,
 * because a driver need not return the rows or the count of a statement that starts with WITH.
 */
export function postgresFinalize(marker: Row, copy: Row | undefined, provisional: string): Statement {
  const sql = `WITH marker AS (${FINALIZE} RETURNING 1)${copy ? `, copy AS (${FINALIZE})` : ""}
    SELECT CAST(CASE count(*) WHEN 1 THEN '1' ELSE '${MARKER_LOST}' END AS int) FROM marker`;
  const rows = copy ? [marker, copy] : [marker];
  return { sql, values: rows.flatMap(({ name, key }) => [marker.fingerprint, name, key, provisional]) };
}

/** Recognizes the error of `postgresFinalize`. A deferred trigger may raise the same code at COMMIT. */
export function isMarkerLost(error: unknown): boolean {
  const quotesCast = causes(error).some(({ message }) => String(message).includes(MARKER_LOST));
  return quotesCast && databaseCode(error) === INVALID_TEXT_REPRESENTATION;
}

/** Each side of the OR names a whole primary key, so MySQL locks no gap. */
export function mysqlFinalize(marker: Row, copy: Row | undefined, provisional: string): Statement {
  const rows = copy ? [marker, copy] : [marker];
  const sql = `${SET_FINGERPRINT} WHERE (${rows.map(() => OF_KEY).join(" OR ")}) AND fingerprint = ?`;
  return { sql, values: [marker.fingerprint, ...rows.flatMap(({ name, key }) => [name, key]), provisional] };
}

function valuesOf({ name, key, id, fingerprint }: Row): Value[] {
  return [name, key, id, fingerprint];
}
