// The rows of the task protocol, which count the runs of a key and keep two of them apart.
// clients/tasks/README.md describes the protocol.
import { randomBytes } from "node:crypto";
import type { Statement, Value } from "./driver.js";
import { isAccessDenied, isMissingTable } from "./errors.js";
import { MARKER_LOST } from "./marker-statements.js";
import type { Marker, Markers } from "./markers.js";
import { ExplainedError } from "./reasons.js";
import { STATEMENTS } from "./run-statements.js";
import type { Begin, Work } from "./scope.js";
import type { Store } from "./store.js";

/** The statements have the same length. */
export const LEASE_MS = 15_000;
/** A token follows, which identifies the run. */
export const RUNNING = "running:";

type StatementName = keyof typeof STATEMENTS.postgres;
type Values = Readonly<Record<string, Value>>;

/** The state of a key that no run holds. */
export type State = "failed" | "ending" | "unknown" | "given up";

/** Why a step has changed nothing: the key has a marker, or belongs to another push. */
export type Obstacle = "marked" | "busy";

/** What a push asks for. */
export interface Request {
  marker: Marker;
  attempts: number;
  isTask: boolean;
  /** The relay's count of the attempts. */
  pushAttempt: number | undefined;
  /** The time of the event's latest requeue, or 0. */
  requeued: number;
  /** Applies unless an earlier run of the key has stored one. */
  idempotencyKey: string;
}

export interface Run {
  marker: Marker;
  /** From 1. */
  number: number;
  /** The row has this state for as long as the key belongs to this run. */
  state: string;
  idempotencyKey: string;
  /** A time of `performance.now()` that is not later than the start of the lease. */
  leasedAt: number;
  hasDeletedRows?: boolean;
  /** A task has begun its `finish`, or was stopped. Its failure then says nothing about its call. */
  mayHaveSucceeded?: boolean;
}

/** No further run may begin. */
export interface Ended {
  state: Exclude<State, "failed">;
  earlierState: string;
}

interface Row {
  runs: number;
  state: string;
  hasLease: boolean;
}

/** The database cannot count runs until an operator acts. */
class RunsTableError extends ExplainedError {
  override name = "RunsTableError";
}

export class Runs<Tx> {
  readonly #names: Values;
  readonly #begin: Begin<Tx>;

  constructor(
    private readonly store: Store<Tx>,
    private readonly markers: Markers<Tx>,
    consumer: string,
  ) {
    const runsName = `${consumer}:runs`;
    this.#names = { runs_name: runsName, new_runs_name: runsName, call_name: `${consumer}:runs:call` };
    // At this level, a read after the row's lock sees the latest marker, and MySQL locks no gap.
    this.#begin = store.beginUntimed(store.canIsolate ? "read committed" : undefined);
  }

  /** Counts a run and takes the key's lease, if a run may begin. */
  async begin(request: Request): Promise<Run | Ended | Obstacle> {
    const { marker, idempotencyKey } = request;
    const decide = async (tx: Tx): Promise<Run | Ended | Obstacle> => {
      const state = RUNNING + randomBytes(16).toString("hex");
      const first = { marker, number: 1, state, idempotencyKey, leasedAt: performance.now() };
      const row = await this.#insertOrLock(tx, first);
      if (!row) return "busy";
      if (await this.#deleteIfMarked(tx, marker)) return "marked";

      if (row.state === state) {
        await this.#writeCall(tx, first, request.requeued);
        return first;
      }
      return row.hasLease ? "busy" : this.#beginAgain(tx, request, row, state);
    };

    try {
      return await this.#begin(decide);
    } catch (error) {
      throw this.#explain(error);
    }
  }

  async #beginAgain(tx: Tx, request: Request, row: Row, runState: string): Promise<Run | Ended> {
    const { marker } = request;
    const [call] = await this.#query(tx, "read_call", marker);
    const [seenRequeue = "0", idempotencyKey = request.idempotencyKey] = call?.split(",") ?? [];
    const startsAnew = request.pushAttempt === 1 || request.requeued > Number(seenRequeue);
    const { runs, state } = startsAnew ? { runs: 0, state: "failed" } : row;

    if (state === "ending" || state === "unknown" || state === "given up") return { state, earlierState: state };
    if (runs >= request.attempts) {
      const ended: Ended = { state: request.isTask ? "unknown" : "ending", earlierState: state };
      await this.#query(tx, "end_run", marker, { runs, state: ended.state });
      return ended;
    }

    const run = { marker, number: runs + 1, state: runState, idempotencyKey, leasedAt: performance.now() };
    await this.#query(tx, "start_run", marker, { runs: run.number, state: run.state });
    await this.#writeCall(tx, run, Math.max(request.requeued, Number(seenRequeue)));
    return run;
  }

  /** Returns false if the run has lost the key. */
  async renew(run: Run): Promise<boolean> {
    const { marker, state } = run;
    const [leasedAt, row] = await this.#begin(async (tx) => {
      const beganAt = performance.now();
      await this.#query(tx, "renew_run", marker, { state });
      return [beganAt, await this.#readRun(tx, "read_run", marker)] as const;
    });
    run.leasedAt = leasedAt;
    return row?.state === state;
  }

  /**
   * Deletes the rows in a handler's transaction, whose lock then replaces the lease. Returns false if the run has lost
   * the key.
   */
  async take(tx: Tx, run: Run): Promise<boolean> {
    if ((await this.#readRun(tx, "lock_run", run.marker))?.state !== run.state) return false;
    await this.#query(tx, "delete_rows", run.marker);
    run.hasDeletedRows = true;
    return true;
  }

  /** If this deletes the rows, their lock replaces the lease until the transaction ends. */
  async deleteInFinish(tx: Tx, run: Run): Promise<void> {
    for (const { sql, values } of this.#bind("delete_rows_in_finish", run.marker)) {
      const count = await this.store.driver.execute?.(tx, this.store.render(sql), values);
      run.hasDeletedRows ||= Boolean(count);
    }
  }

  /** Deletes the rows of a key that has a marker. */
  async forget(marker: Marker): Promise<void> {
    await this.#begin((tx) => this.#query(tx, "delete_rows", marker));
  }

  /** Records a run without success. After a COMMIT whose reply was lost, its key has a marker. */
  end(run: Run, state: State, counts: boolean): Promise<Obstacle | undefined> {
    const { marker, number } = run;
    return this.#begin(async (tx) => {
      const row = await this.#readRun(tx, "lock_run", marker);
      if (await this.#deleteIfMarked(tx, marker)) return "marked";
      if (row?.state !== run.state) return "busy";

      await this.#query(tx, "end_run", marker, { runs: counts ? number : number - 1, state });
      return undefined;
    });
  }

  /** Commits the callback together with the state `given up`, if the key still has `state`. */
  giveUp(marker: Marker, state: State, begin: Begin<Tx>, callback: Work<Tx, unknown>): Promise<Obstacle | undefined> {
    return begin(async (tx) => {
      const row = await this.#readRun(tx, "lock_run", marker);
      if (await this.#deleteIfMarked(tx, marker)) return "marked";
      if (row?.state !== state) return "busy";

      await this.#query(tx, "end_run", marker, { runs: row.runs, state: "given up" });
      await callback(tx);

      // If the callback has caught an error, COMMIT can report success for a rolled-back transaction.
      if ((await this.#readRun(tx, "read_run", marker))?.state !== "given up") throw new Error(MARKER_LOST);
      return undefined;
    });
  }

  /** Inserts the first run's row, unless the key has one. Returns `undefined` if another push has locked it. */
  async #insertOrLock(tx: Tx, { marker, state }: Run): Promise<Row | undefined> {
    const insert = () => this.#query(tx, "insert_run", marker, { state });
    if (this.store.driver.dialect === "postgres") {
      if ((await insert()).length > 0) return { runs: 1, state, hasLease: true };
    } else if (!(await this.#readRun(tx, "read_run", marker))) {
      await insert();
    }
    return this.#readRun(tx, "try_lock_run", marker);
  }

  /** Needs the run row's lock. Without it, another run could commit its marker after this read. */
  async #deleteIfMarked(tx: Tx, marker: Marker): Promise<boolean> {
    const isMarked = await this.markers.exists(tx, marker);
    if (isMarked) await this.#query(tx, "delete_rows", marker);
    return isMarked;
  }

  async #readRun(tx: Tx, name: StatementName, marker: Marker): Promise<Row | undefined> {
    const [text] = await this.#query(tx, name, marker);
    if (!text) return undefined;
    const [runs, lease, state = ""] = text.split(",");
    return { runs: Number(runs), state, hasLease: lease === "live" && state.startsWith(RUNNING) };
  }

  async #writeCall(tx: Tx, { marker, idempotencyKey }: Run, requeued: number): Promise<void> {
    await this.#query(tx, "write_call", marker, { requeued, idempotency_key: idempotencyKey });
  }

  async #query(tx: Tx, name: StatementName, marker: Marker, own?: Values): Promise<(string | null)[]> {
    const cells = [];
    for (const { sql, values } of this.#bind(name, marker, own)) cells.push(...(await this.store.query(tx, sql, values)));
    return cells;
  }

  #bind(name: StatementName, { key }: Marker, own?: Values): Statement[] {
    const named: Values = { ...this.#names, key, new_key: key, ...own };
    return STATEMENTS[this.store.driver.dialect][name].map(({ sql, parameters }) => {
      return { sql, values: parameters.map((parameter) => named[parameter] ?? null) };
    });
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
