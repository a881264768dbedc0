// The marker protocol: the marker and the application's change commit in one transaction.
//
// The marker has a provisional fingerprint until the work has succeeded. If something commits it earlier, as
// MySQL does before TRUNCATE, every process can see that the work did not finish.
//
// A push's marker is under NAME:pushed, because a consumer of a queue has its own marker for the message under
// NAME. `handle` and `once` use NAME. So that a key is applied once on either path, an attempt also writes a *copy*
// of its marker under the other name, where every version of the package finds it.
import { randomBytes, randomUUID } from "node:crypto";
import { type Statement, StatementLostError } from "./driver.js";
import { isAccessDenied } from "./errors.js";
import { isSameOperation, KEY_CHARACTERS_MAX, withType } from "./identity.js";
import { LIMITED_MYSQL_SELECT, limitMysqlWait, throwIfLocked } from "./lock-wait.js";
import {
  FINALIZE,
  INSERT,
  insertCopy,
  insertMarker,
  isMarkerLost,
  MARKER_LOST,
  mysqlFinalize,
  OF_KEY,
  postgresFinalize,
  postgresInsertMarker,
  type Row,
} from "./marker-statements.js";
import { onPrimary } from "./pgpool.js";
import { ConflictError, PartlyAppliedError } from "./result.js";
import { type Begin, Scope, type Work } from "./scope.js";
import type { Store } from "./store.js";
import type { Warnings } from "./warnings.js";

export const PUSHED_SUFFIX = ":pushed";
const PROVISIONAL = "partial:";
const MARKER_DELETED = "the marker was deleted while it was being read";

const SELECT = `SELECT fingerprint FROM @consumed_operation WHERE ${OF_KEY}`;
// consign's own markers and copies have a version, and prove no effect by themselves.
const NO_VERSION = " AND comparison_version IS NULL";
// The impossible condition keeps MySQL from locking a gap.
const UPDATE_NOTHING = `${FINALIZE} AND 1 = 0`;

export interface Marker extends Row {
  /** See `Identity.of`. */
  typed?: string | undefined;
  isPushed?: boolean;
  /** The other name then belongs to consign's consumer, which would take a copy for its own marker. */
  isFromQueue?: boolean;
  /** The event's own id, from which the id of a direct push can differ. */
  ownId?: string | undefined;
  /** Names the message in errors. */
  messageName?: string;
}

/** What one attempt writes. */
interface Plan {
  /** Has the final fingerprint. */
  marker: Row;
  /** A push from a queue has none. */
  copy: Row | undefined;
  /** The fingerprint of both rows until the work has succeeded. An account that may not update has none. */
  provisional: string | undefined;
  insert: Statement;
  insertIncludesCopy: boolean;
  /** Only the inbox's own transactions prepare statements. */
  mayPrepare: boolean;
}

/** `unavailable` means that the database cannot store a marker now. */
export type Probe = "absent" | "provisional" | "final" | "unavailable";

export class Markers<Tx> {
  #canUpdate: boolean | undefined;

  constructor(
    private readonly store: Store<Tx>,
    private readonly warnings: Warnings,
    private readonly consumer: string,
  ) {}

  /**
   * Runs `work` unless the marker exists, and returns whether it ran. Throws a `ConflictError`, a
   * `PartlyAppliedError`, or the error of `work` or the database. `isJoined` means a savepoint.
   */
  async apply(
    marker: Marker,
    begin: Begin<Tx>,
    isJoined: boolean,
    work: Work<Tx, unknown>,
  ): Promise<boolean> {
    const canUpdate = (this.#canUpdate ??= await this.#tryUpdate(begin));
    const plan = this.#plan(marker, canUpdate, !isJoined);

    const { driver } = this.store;
    const isMysql = driver.dialect === "mysql";
    const limitsSession = marker.isPushed && isMysql && !driver.queryOutside;
    if (marker.isPushed && isMysql && !limitsSession) await this.#waitOutside(marker);

    // On MySQL, this read would fix the snapshot of the handler's transaction, or lock a gap.
    let other = plan.copy ? undefined : await begin((tx) => this.#read(tx, copyOf(marker), NO_VERSION));

    // The snapshot of a joined MySQL transaction may be older than the marker.
    const read = (tx: Tx) => this.#read(tx, marker, isJoined && isMysql ? " LOCK IN SHARE MODE" : "");
    let isAborted = false;
    let hasCopy = false;
    let stored: string | null | undefined;
    const insertOrRead = async (tx: Tx): Promise<boolean> => {
      try {
        if (await this.#insert(tx, plan)) {
          hasCopy = plan.insertIncludesCopy;
          return true;
        }
        stored = await read(tx);
        // The count of such an INSERT is also 0 if only the other name had a row.
        return plan.insertIncludesCopy && stored === plan.provisional;
      } catch (error) {
        if (marker.isPushed) throwIfLocked(error);
        // An error aborts the transaction only on PostgreSQL.
        isAborted = !isMysql;
        if (isMysql) stored = await read(tx).catch(() => undefined);
        if (stored === undefined) throw error;
      }
      return false;
    };

    try {
      const hasMarked = await begin(async (tx) => {
        const isNew = await (limitsSession ? limitMysqlWait(driver, tx, () => insertOrRead(tx)) : insertOrRead(tx));
        if (!isNew) return false;
        const scope = Scope.current(driver);
        if (scope) scope.marker = describe(marker);

        if (plan.copy && !plan.insertIncludesCopy) hasCopy = await this.#insertCopy(tx, plan.copy);
        if (plan.copy && !hasCopy) {
          const lock = isMysql && (isJoined || canUpdate) ? " LOCK IN SHARE MODE" : "";
          other = await this.#read(tx, plan.copy, NO_VERSION + lock);
        }
        if (other === undefined) await work(tx);
        else checkDuplicate(marker, other);

        // A duplicate keeps this marker too, because consign's verification looks for it.
        await this.#finalize(tx, plan, hasCopy);
        return true;
      });
      if (hasMarked) return other === undefined;
    } catch (error) {
      // eslint-disable-next-line preserve-caught-error -- the cause would put the cast's code into the stored reason
      if (isMarkerLost(error)) throw new Error(MARKER_LOST);
      if (!isAborted) throw error;
      if (error instanceof StatementLostError) return this.apply(marker, begin, isJoined, work);
      stored = await begin(read).catch(() => undefined);
      if (stored === undefined) throw error;
    }

    if (stored === undefined) throw new Error(MARKER_DELETED);
    checkDuplicate(marker, stored);
    return false;
  }

  /** Returns true if `apply` would not run its work. It does not see or wait for a marker that is not committed. */
  async exists(tx: Tx, marker: Marker): Promise<boolean> {
    const values = [marker, copyOf(marker)].flatMap(({ name, key }) => [name, key]);
    const sql = onPrimary(`${SELECT} UNION ALL ${SELECT}${NO_VERSION}`, this.store.driver.dialect);
    return (await this.store.query(tx, sql, values)).length > 0;
  }

  /** For a marker that `exists` has found. Like `apply`, it throws unless the message is a duplicate. */
  async confirm(marker: Marker, begin: Begin<Tx>, isJoined: boolean): Promise<void> {
    await this.apply(marker, begin, isJoined, () => Promise.reject(new Error(MARKER_DELETED)));
  }

  /** Finds out what a failed attempt has left, and whether the database works. */
  async probe(marker: Marker | undefined): Promise<Probe> {
    let found: Probe = "absent";
    try {
      await this.store.tryOut(this.store.begin(), async (tx) => {
        const stored = marker && (await this.#read(tx, marker));
        if (stored !== undefined) found = stored?.startsWith(PROVISIONAL) ? "provisional" : "final";
        else await this.store.query(tx, INSERT, [this.consumer, `probe:${randomUUID()}`, null, null]);
      });
    } catch {
      if (found === "absent") return "unavailable";
    }
    return found;
  }

  async #tryUpdate(begin: Begin<Tx>): Promise<boolean> {
    try {
      await begin((tx) => this.store.query(tx, UPDATE_NOTHING, [null, "", "", ""]));
      return true;
    } catch (error) {
      if (!isAccessDenied(error)) throw error;
    }
    this.warnings.once(
      `consumer "${this.consumer}" cannot detect a partly applied message, because its account may not update ` +
        `markers: run GRANT UPDATE ON ${this.store.prefix}consumed_operation TO the account, and restart`,
    );
    return false;
  }

  async #waitOutside({ name, key }: Marker): Promise<void> {
    try {
      await this.store.driver.queryOutside?.(this.store.render(LIMITED_MYSQL_SELECT), [name, key]);
    } catch (error) {
      throwIfLocked(error);
      // Before MySQL 8.0.22, a locking read needs more than the SELECT privilege.
      if (!isAccessDenied(error)) throw error;
    }
  }

  #plan(marker: Marker, canUpdate: boolean, mayPrepare: boolean): Plan {
    const { driver } = this.store;
    const provisional = canUpdate ? PROVISIONAL + randomBytes(28).toString("hex") : undefined;
    const final = { ...marker, fingerprint: withType(marker.fingerprint, marker.typed) };
    const row = { ...marker, fingerprint: provisional ?? final.fingerprint };
    const copy = marker.isFromQueue ? undefined : copyOf(row);
    if (driver.dialect === "mysql") {
      const insert = this.#render(insertMarker(row));
      return { marker: final, copy, provisional, insert, insertIncludesCopy: false, mayPrepare };
    }

    // If a statement for both rows counts none, only a provisional fingerprint shows whose marker the table has.
    const keepsExisting = driver.execute !== undefined;
    const included = keepsExisting && provisional ? copy : undefined;
    const limitsWait = Boolean(marker.isPushed);
    const insert = this.#render(postgresInsertMarker(row, { limitsWait, keepsExisting, copy: included }));
    return { marker: final, copy, provisional, insert, insertIncludesCopy: Boolean(included), mayPrepare };
  }

  /** Returns false, or throws, if a row exists. */
  async #insert(tx: Tx, plan: Plan): Promise<boolean> {
    const { driver } = this.store;
    const { sql, values } = plan.insert;
    if (plan.mayPrepare && driver.executePrepared) {
      return (await driver.executePrepared(tx, plan.insert, plan.insert)) === 1;
    }
    if (driver.dialect === "postgres" && driver.execute) return (await driver.execute(tx, sql, values)) === 1;
    await driver.query(tx, sql, values);
    return true;
  }

  /** Returns false if the name may have had a row. Waits for a transaction that is inserting one. */
  async #insertCopy(tx: Tx, copy: Row): Promise<boolean> {
    const { driver } = this.store;
    const { sql, values } = this.#render(insertCopy(copy, driver.dialect));

    if (driver.execute) return (await driver.execute(tx, sql, values)) === 1;
    await driver.query(tx, sql, values);
    return false;
  }

  /** Makes the transaction fail unless it still has the marker that it inserted. */
  async #finalize(tx: Tx, { marker, copy, provisional, insert, mayPrepare }: Plan, hasCopy: boolean): Promise<void> {
    const { driver } = this.store;
    if (provisional && driver.dialect === "postgres") {
      const update = this.#render(postgresFinalize(marker, copy, provisional));
      if (mayPrepare && driver.executePrepared) await driver.executePrepared(tx, update, insert);
      else await driver.query(tx, update.sql, update.values);
      return;
    }

    if (provisional && driver.execute) {
      const { sql, values } = this.#render(mysqlFinalize(marker, hasCopy ? copy : undefined, provisional));
      if ((await driver.execute(tx, sql, values)) !== (hasCopy ? 2 : 1)) throw new Error(MARKER_LOST);
      return;
    }

    if ((await this.#read(tx, marker)) !== (provisional ?? marker.fingerprint)) throw new Error(MARKER_LOST);
    if (!provisional) return;
    const { sql, values } = mysqlFinalize(marker, copy, provisional);
    await this.store.query(tx, sql, values);
  }

  #render({ sql, values }: Statement): Statement {
    return { sql: this.store.render(sql), values };
  }

  async #read(tx: Tx, { name, key }: Row, clauses = ""): Promise<string | null | undefined> {
    const sql = onPrimary(SELECT, this.store.driver.dialect) + clauses;
    return (await this.store.query(tx, sql, [name, key]))[0];
  }
}

function describe({ name, key, id, messageName }: Marker): string {
  const message = messageName ?? (id && `message ${JSON.stringify(id)}`);
  return `key ${JSON.stringify(key)} of consumer "${name}"${message ? ` (${message})` : ""}`;
}

function copyOf(marker: Marker): Row {
  return { name: otherName(marker), key: otherKey(marker), id: marker.id, fingerprint: marker.fingerprint };
}

/** Returns the key as the other path computes it, which would reject one that is too long. */
function otherKey({ key, id, ownId }: Marker): string {
  const other = id && ownId ? key.split(id).join(ownId) : key;
  return [...other].length <= KEY_CHARACTERS_MAX ? other : key;
}

function otherName({ name, isPushed }: Marker): string {
  return isPushed ? name.slice(0, -PUSHED_SUFFIX.length) : name + PUSHED_SUFFIX;
}

/** Throws unless the stored fingerprint is that of a finished attempt with the same content. */
function checkDuplicate(marker: Marker, stored: string | null): void {
  if (stored?.startsWith(PROVISIONAL)) throw new PartlyAppliedError();
  if (!isSameOperation(marker.fingerprint, marker.typed, stored)) throw new ConflictError();
}
