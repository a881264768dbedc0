// Counts the runs of a task, or of a handler with a limit, in a row of consign_progress for each unfinished key.
//
//   consumer_name  NAME:runs
//   aggregate      the business key
//   version        the number of runs that have begun
//   updated_at     the end of the running run's lease, on the database's clock
//   state          running:TOKEN  set by `begin`; only the run with that token renews or ends it
//                  failed         the last run has ended, and another one may begin
//                  ending         no further run may begin, but the give-up callback has not committed, or consign
//                                 may have missed the answer
//                  given up       committed together with the callback
//
// Every statement finds the row by its primary key. The Python package uses the same rows.
import { randomBytes } from "node:crypto";
import { isAccessDenied, isMissingTable } from "./errors.js";
import type { Marker, Markers } from "./markers.js";
import { ExplainedError } from "./reasons.js";
import type { Begin, Work } from "./scope.js";
import type { Store } from "./store.js";

export const LEASE_MS = 15_000;
const RUNNING = "running:";

const OF_KEY = "consumer_name = ? AND aggregate = ?";
const DELETE = `DELETE FROM @consign_progress WHERE ${OF_KEY}`;

const INSERT = "INSERT INTO @consign_progress (consumer_name, aggregate, version, state, updated_at)";

function statements(now: string, leaseEnd: string, deleteGuard: string) {
  // One column of text, because libraries return numbers and booleans in different types.
  const row = `CONCAT(version, ',', CASE WHEN updated_at > ${now} THEN 'live' ELSE 'ended' END, ',', state)`;
  return {
    firstRun: `?, ?, 1, ?, ${leaseEnd}`,
    row,
    select: `SELECT ${row} FROM @consign_progress WHERE ${OF_KEY}`,
    start: `UPDATE @consign_progress SET version = ?, state = ?, updated_at = ${leaseEnd} WHERE ${OF_KEY}`,
    renew: `UPDATE @consign_progress SET updated_at = ${leaseEnd} WHERE ${OF_KEY} AND state = ?`,
    end: `UPDATE @consign_progress SET version = ?, state = ?, updated_at = ${now} WHERE ${OF_KEY}`,
    deleteWithMarker: DELETE + deleteGuard,
  };
}

const STATEMENTS = {
  postgres: statements(
    "clock_timestamp()",
    `clock_timestamp() + INTERVAL '${LEASE_MS / 1000} seconds'`,
    // At a stricter level, a renewal after the transaction's snapshot would make the DELETE fail.
    " AND current_setting('transaction_isolation') = 'read committed'",
  ),
  mysql: statements("UTC_TIMESTAMP(6)", `UTC_TIMESTAMP(6) + INTERVAL ${LEASE_MS / 1000} SECOND`, ""),
};

const POSTGRES_INSERT = `${INSERT} SELECT ${STATEMENTS.postgres.firstRun}
  WHERE NOT EXISTS (SELECT FROM @consign_progress WHERE ${OF_KEY})
  ON CONFLICT DO NOTHING RETURNING ${STATEMENTS.postgres.row}`;
// INSERT IGNORE would take a shared lock, with which two pushes keep each other from locking the row.
const MYSQL_INSERT = `${INSERT} VALUES (${STATEMENTS.mysql.firstRun}) ON DUPLICATE KEY UPDATE version = version`;

/** The database cannot count runs until an operator acts. */
class RunsTableError extends ExplainedError {
  override name = "RunsTableError";
}

export interface Run {
  marker: Marker;
  /** From 1. */
  number: number;
  /** The row's state while this run holds the lease. */
  state: string;
  /** A time of `performance.now()` that is not later than the start of the lease. */
  leasedAt: number;
}

export type Start =
  | { kind: "run"; run: Run }
  /** The key has a marker. */
  | { kind: "marked" }
  /** Another push is working on the key. */
  | { kind: "busy" }
  | { kind: "given up" }
  /** No run may begin. `after` is the row's earlier state. */
  | { kind: "used up"; runs: number; after: "running" | "failed" | "ending" };

/** What becomes of the row after a run without success. `returned` does not count the run. */
export type End = "failed" | "returned" | "ending" | "deleted";

interface Row {
  runs: number;
  hasLease: boolean;
  state: string;
}

function parseRow(text: string): Row {
  const [runs, lease, state = ""] = text.split(",");
  return { runs: Number(runs), hasLease: lease === "live" && state.startsWith(RUNNING), state };
}

export class Runs<Tx> {
  readonly #name: string;
  readonly #sql: ReturnType<typeof statements>;
  readonly #begin: Begin<Tx>;

  constructor(
    private readonly store: Store<Tx>,
    private readonly markers: Markers<Tx>,
    consumer: string,
  ) {
    this.#name = `${consumer}:runs`;
    this.#sql = STATEMENTS[store.driver.dialect];
    // At this level, a read after the row's lock sees the latest marker, and MySQL locks no gap.
    this.#begin = store.beginUntimed(store.canIsolate ? "read committed" : undefined);
  }

  /** Counts a run and takes the lease, if a run may begin. `startsOver` forgets earlier runs, as after `dead requeue`. */
  async begin(marker: Marker, limit: { attempts: number; startsOver: boolean }): Promise<Start> {
    const decide = async (tx: Tx): Promise<Start> => {
      const running = RUNNING + randomBytes(16).toString("hex");
      const first = { marker, number: 1, state: running, leasedAt: performance.now() };
      const row = await this.#lockOrInsert(tx, first);
      if (!row) return { kind: "busy" };
      if (await this.#deleteIfMarked(tx, marker)) return { kind: "marked" };
      if (row.state === running) return { kind: "run", run: first };
      if (row.hasLease) return { kind: "busy" };

      const { runs, state } = limit.startsOver ? { runs: 0, state: "failed" } : row;
      if (state === "given up") return { kind: "given up" };
      if (state === "ending" || runs >= limit.attempts) {
        await this.#write(tx, marker, runs, "ending");
        return { kind: "used up", runs, after: state === "ending" || state === "failed" ? state : "running" };
      }

      const run = { ...first, number: runs + 1, leasedAt: performance.now() };
      await this.store.query(tx, this.#sql.start, [run.number, run.state, ...this.#key(marker)]);
      return { kind: "run", run };
    };

    try {
      return await this.#begin(decide);
    } catch (error) {
      throw this.#explain(error);
    }
  }

  /**
   * Extends the lease, and returns a time like `leasedAt`. Returns `taken` if the row has another state, and
   * `deleted` if the key is done.
   */
  renew({ marker, state }: Run): Promise<number | "taken" | "deleted"> {
    return this.#begin(async (tx) => {
      const leasedAt = performance.now();
      await this.store.query(tx, this.#sql.renew, [...this.#key(marker), state]);

      const row = await this.#read(tx, marker);
      if (!row) return "deleted";
      return row.state === state ? leasedAt : "taken";
    });
  }

  /**
   * Locks the row until `tx` ends, which keeps other runs away as a lease does, but needs no second connection.
   * Returns false if another run has begun.
   */
  async hold(tx: Tx, { marker, state }: Run): Promise<boolean> {
    return (await this.#read(tx, marker, " FOR UPDATE"))?.state === state;
  }

  /** Runs `work` in the marker's transaction, as `Markers.apply` does, and deletes the row. */
  async finish({ marker }: Run, begin: Begin<Tx>, work: Work<Tx, unknown>): Promise<boolean> {
    const { driver } = this.store;
    let deleted: number | undefined;
    const hasRun = await this.markers.apply(marker, begin, false, async (tx) => {
      await work(tx);
      // This comes last, because the row's lock would hold up a task's renewals.
      deleted = await driver.execute?.(tx, this.store.render(this.#sql.deleteWithMarker), this.#key(marker));
    });

    // The marker has committed, so a row that remains is harmless.
    if (!deleted) await this.#begin((tx) => this.store.query(tx, DELETE, this.#key(marker))).catch(() => {});
    return hasRun;
  }

  /** Ends a run without success, unless the key has a marker, as after a lost COMMIT, or the lease was lost. */
  end({ marker, number, state }: Run, end: End): Promise<"ended" | "marked" | "lost"> {
    return this.#begin(async (tx) => {
      const row = await this.#read(tx, marker, " FOR UPDATE");
      if (await this.#deleteIfMarked(tx, marker)) return "marked";
      if (row?.state !== state) return "lost";

      if (end === "returned") await this.#write(tx, marker, number - 1, "failed");
      else await this.#write(tx, marker, number, end);
      return "ended";
    });
  }

  /** Commits the callback together with the state `given up`. The row's lock lets only one push do that. */
  giveUp(marker: Marker, begin: Begin<Tx>, callback: Work<Tx, unknown>): Promise<"given up" | "marked" | "busy"> {
    return begin(async (tx) => {
      const row = await this.#read(tx, marker, " FOR UPDATE");
      if (await this.#deleteIfMarked(tx, marker)) return "marked";
      if (row?.state !== "ending") return row?.state === "given up" ? "given up" : "busy";

      await callback(tx);
      await this.#write(tx, marker, row.runs, "given up");
      return "given up";
    });
  }

  /**
   * Inserts the row of the `first` run unless the key has a row. Does not wait for that row's lock, because each
   * repeated push would keep a connection while a handler or a callback hangs. Returns `undefined` if another push
   * has locked or deleted the row.
   */
  async #lockOrInsert(tx: Tx, { marker, state }: Run): Promise<Row | undefined> {
    const key = this.#key(marker);
    // An INSERT would wait for a locked row, so both databases look first. MySQL's subquery could take locks.
    if (this.store.driver.dialect === "postgres") {
      const [inserted] = await this.store.query(tx, POSTGRES_INSERT, [...key, state, ...key]);
      if (inserted) return parseRow(inserted);
    } else if (!(await this.#read(tx, marker))) {
      await this.store.query(tx, MYSQL_INSERT, [...key, state]);
    }
    return this.#read(tx, marker, " FOR UPDATE SKIP LOCKED");
  }

  /** Call this with the row's lock. `finish` holds that lock until its marker is visible. */
  async #deleteIfMarked(tx: Tx, marker: Marker): Promise<boolean> {
    const isMarked = await this.markers.exists(tx, marker);
    if (isMarked) await this.store.query(tx, DELETE, this.#key(marker));
    return isMarked;
  }

  async #read(tx: Tx, marker: Marker, lock = ""): Promise<Row | undefined> {
    const [text] = await this.store.query(tx, this.#sql.select + lock, this.#key(marker));
    return text ? parseRow(text) : undefined;
  }

  async #write(tx: Tx, marker: Marker, runs: number, state: "failed" | "ending" | "given up" | "deleted") {
    if (state === "deleted") await this.store.query(tx, DELETE, this.#key(marker));
    else await this.store.query(tx, this.#sql.end, [runs, state, ...this.#key(marker)]);
  }

  #key({ key }: Marker): string[] {
    return [this.#name, key];
  }

  #explain(cause: unknown): unknown {
    const { prefix } = this.store;
    const fault = `cannot count the runs in ${prefix}consign_progress`;
    if (isMissingTable(cause)) {
      return new RunsTableError(`${fault}, because a table is missing: run \`consign migrate\``, { cause });
    }
    if (!isAccessDenied(cause)) return cause;
    return new RunsTableError(
      `${fault}, because the account lacks a privilege: run GRANT SELECT, INSERT, UPDATE, DELETE ON ` +
        `${prefix}consign_progress TO the account, which also needs SELECT on ${prefix}consumed_operation`,
      { cause },
    );
  }
}
