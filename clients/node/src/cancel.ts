// Cancels a scheduled event, and frees its id.
//
// A producer may lack DELETE, so the row stays as DISCARDED under a new id. `consign trace` finds it by the start of
// that id, which comes from the old one: see `cancelled.rs` in consign's source.
import { createHash, randomBytes, randomUUID } from "node:crypto";
import type { Dialect, Value } from "./driver.js";
import { databaseCode, isAccessDenied } from "./errors.js";
import { ID_CHARACTERS_MAX, NOW } from "./event.js";

const DISCARD = "event_id = ?, status = 'DISCARDED', last_outcome = 'discarded', last_error = ?";
const PLACEHOLDER_TYPE = "consign.placeholder";
const IS_PLACEHOLDER = `event_id = ? AND status = 'DISCARDED' AND event_type = '${PLACEHOLDER_TYPE}'`;
// MySQL's errors if the table has no `sequence`, or an unsigned one.
const NO_SIGNED_SEQUENCE = ["1054", "1264", "1690"];
// Ends the tries if row security shows a row, but lets no UPDATE change it.
const TRIES_MAX = 100;

/** Runs statements in the caller's transaction. */
interface Statements {
  /** Returns the number of changed rows. */
  execute(sql: string, values: Value[]): Promise<number>;
  query(sql: string, values: Value[]): Promise<unknown[]>;
}

/** Discards an event that only waits for its time, and returns whether there was one. */
export function cancelEvent(db: Statements, dialect: Dialect, id: string): Promise<boolean> {
  const values = [newCancelledId(id), `cancelled under the id ${id}`, id];
  return dialect === "postgres" ? cancelOnPostgres(db, id, values) : cancelOnMysql(db, id, values);
}

/** Returns a version 8 UUID, which fits any id column. Only its last group is random. */
function newCancelledId(id: string): string {
  const bytes = createHash("sha256").update(`cancelled:${id}`).digest();
  bytes.writeUInt8((bytes.readUInt8(6) & 0x0f) | 0x80, 6);
  bytes.writeUInt8((bytes.readUInt8(8) & 0x3f) | 0x80, 8);
  const start = bytes.toString("hex", 0, 10).replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4");
  return `${start}-${randomBytes(6).toString("hex")}`;
}

/**
 * A retry, or an event that waits for an earlier one of its aggregate, also has a time in the future. But then a relay
 * has set `attempts`, `last_outcome` or `consign_delay`.
 */
function isScheduled(dialect: Dialect): string {
  return `event_id = ? AND status = 'NEW' AND available_at > ${NOW[dialect]}
    AND attempts = 0 AND last_outcome IS NULL AND consign_delay IS NULL`;
}

async function cancelOnPostgres(db: Statements, id: string, values: Value[]): Promise<boolean> {
  const condition = isScheduled("postgres");
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    if (await db.execute(`UPDATE @outbox_event SET ${DISCARD} WHERE ${condition}`, values)) return true;
    // An UPDATE that has waited for another transaction's move does not see the moved event.
    const moved = await db.query(`SELECT 1 AS found FROM @outbox_event WHERE ${condition}`, [id]);
    if (!moved.length) break;
  }
  return false;
}

/**
 * Locks only the id's own row.
 *
 * Under REPEATABLE READ, an UPDATE that finds no row locks the gap, which blocks other producers. A plain SELECT
 * cannot look first, because it misses rows that are newer than the snapshot. An INSERT sees them, and locks no gap,
 * so a placeholder gives the UPDATE a row to find. The errors that this function catches leave the transaction usable.
 */
async function cancelOnMysql(db: Statements, id: string, values: Value[]): Promise<boolean> {
  // IGNORE fills any further NOT NULL column, but would also truncate a longer id.
  if ([...id].length <= ID_CHARACTERS_MAX) {
    const placeholder = `INSERT IGNORE INTO @outbox_event (event_id, event_type, status)
      VALUES (?, '${PLACEHOLDER_TYPE}', 'DISCARDED') ON DUPLICATE KEY UPDATE status = status`;
    await executeIfAllowed(db, placeholder, [id]);
  }

  if (await rename(db, DISCARD, isScheduled("mysql"), values)) return true;

  if (!(await executeIfAllowed(db, `DELETE FROM @outbox_event WHERE ${IS_PLACEHOLDER}`, [id]))) {
    await rename(db, "event_id = ?", IS_PLACEHOLDER, [randomUUID(), id]);
  }
  return false;
}

/** Returns false if the account lacks the privilege. */
async function executeIfAllowed(db: Statements, sql: string, values: Value[]): Promise<boolean> {
  try {
    await db.execute(sql, values);
    return true;
  } catch (error) {
    if (!isAccessDenied(error)) throw error;
    return false;
  }
}

/** If `sequence` stayed, its unique key would check for a duplicate, and lock the gap behind it. */
async function rename(db: Statements, changes: string, condition: string, values: Value[]): Promise<number> {
  try {
    return await db.execute(`UPDATE @outbox_event SET ${changes}, sequence = -sequence WHERE ${condition}`, values);
  } catch (error) {
    if (!NO_SIGNED_SEQUENCE.includes(databaseCode(error) ?? "")) throw error;
    return db.execute(`UPDATE @outbox_event SET ${changes} WHERE ${condition}`, values);
  }
}
