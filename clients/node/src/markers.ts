// The marker protocol: the marker and the application's change commit in one transaction.
//
// The marker has a provisional fingerprint until the work has succeeded. If something commits it earlier, as
// MySQL does before TRUNCATE, every process can see that the work did not finish.
//
// A push's marker is under NAME:pushed, because a consumer of a queue has its own marker for the message under
// NAME. `handle` and `once` use NAME. So that a key is applied once on either path, an attempt also writes a *copy*
// of its marker under the other name, where every version of the package finds it.
import { randomBytes, randomUUID } from "node:crypto";
import { isAccessDenied } from "./errors.js";
import { isSameOperation, KEY_CHARACTERS_MAX } from "./identity.js";
import { LIMITED_MYSQL_SELECT, limitedPostgresInsert, limitMysqlWait, throwIfLocked } from "./lock-wait.js";
import { ConflictError, PartlyAppliedError } from "./result.js";
import { type Begin, Scope, type Work } from "./scope.js";
import type { Store } from "./store.js";
import type { Warnings } from "./warnings.js";

export const PUSHED_SUFFIX = ":pushed";
const PROVISIONAL = "partial:";
const MARKER_DELETED = "the marker was deleted while it was being read";
const MARKER_LOST = "the transaction ended inside the handler: do not roll back or hide a database error";

const OF_KEY = "consumer_name = ? AND business_key = ?";
const INSERT = `INSERT INTO @consumed_operation (consumer_name, business_key, event_id, fingerprint)
  VALUES (?, ?, ?, ?)`;
const SELECT = `SELECT fingerprint FROM @consumed_operation WHERE ${OF_KEY}`;
const INTO_COPY = `INTO @consumed_operation (consumer_name, business_key, event_id, fingerprint, comparison_version)
  VALUES (?, ?, ?, ?, 0)`;
// consign's own markers and copies have a version, and prove no effect by themselves.
const NO_VERSION = " AND comparison_version IS NULL";
const FINALIZE = `UPDATE @consumed_operation SET fingerprint = ? WHERE ${OF_KEY} AND fingerprint = ?`;
// The impossible condition keeps MySQL from locking a gap.
const UPDATE_NOTHING = `${FINALIZE} AND 1 = 0`;

export interface Marker {
  name: string;
  key: string;
  id: string | null;
  fingerprint: string | null;
  isPushed?: boolean;
  /** The other name then belongs to consign's consumer, which would take a copy for its own marker. */
  isFromQueue?: boolean;
  /** The event's own id, from which the id of a direct push can differ. */
  ownId?: string | undefined;
  /** Names the message in errors. */
  messageName?: string;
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
    const first = canUpdate ? PROVISIONAL + randomBytes(28).toString("hex") : marker.fingerprint;

    const { driver } = this.store;
    const isMysql = driver.dialect === "mysql";
    const limitsSession = marker.isPushed && isMysql && !driver.queryOutside;
    if (marker.isPushed && isMysql && !limitsSession) await this.#waitOutside(marker);

    // On MySQL, this read would fix the snapshot of the handler's transaction, or lock a gap.
    const copy = copyOf(marker);
    let other = marker.isFromQueue ? await begin((tx) => this.#read(tx, copy, NO_VERSION)) : undefined;

    // The snapshot of a joined MySQL transaction may be older than the marker.
    const read = (tx: Tx) => this.#read(tx, marker, isJoined && isMysql ? " LOCK IN SHARE MODE" : "");
    let isAborted = false;
    let stored: string | null | undefined;
    const insertOrRead = async (tx: Tx): Promise<boolean> => {
      try {
        if (await this.#insert(tx, { ...marker, fingerprint: first })) return true;
        stored = await read(tx);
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

        if (!marker.isFromQueue && !(await this.#insertCopy(tx, { ...copy, fingerprint: first }))) {
          const lock = isMysql && (isJoined || canUpdate) ? " LOCK IN SHARE MODE" : "";
          other = await this.#read(tx, copy, NO_VERSION + lock);
        }
        if (other === undefined) await work(tx);
        else checkDuplicate(marker, other);

        // A duplicate keeps this marker too, because consign's verification looks for it.
        await this.#finalize(tx, marker, first);
        if (canUpdate && !marker.isFromQueue) {
          await this.store.query(tx, FINALIZE, [copy.fingerprint, copy.name, copy.key, first]);
        }
        return true;
      });
      if (hasMarked) return other === undefined;
    } catch (error) {
      if (!isAborted) throw error;
      stored = await begin(read).catch(() => undefined);
      if (stored === undefined) throw error;
    }

    if (stored === undefined) throw new Error(MARKER_DELETED);
    checkDuplicate(marker, stored);
    return false;
  }

  /** Returns true if `apply` would not run its work. It does not see or wait for a marker that is not committed. */
  async exists(tx: Tx, marker: Marker): Promise<boolean> {
    if ((await this.#read(tx, marker)) !== undefined) return true;
    return (await this.#read(tx, copyOf(marker), NO_VERSION)) !== undefined;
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

  /** Returns false, or throws, if the marker exists. */
  async #insert(tx: Tx, { name, key, id, fingerprint, isPushed }: Marker): Promise<boolean> {
    const { driver } = this.store;
    const values = [name, key, id, fingerprint];
    const isPostgres = driver.dialect === "postgres";
    const onConflict = isPostgres && driver.execute ? " ON CONFLICT DO NOTHING" : "";
    const sql = isPostgres && isPushed ? limitedPostgresInsert(onConflict) : INSERT + onConflict;

    if (isPostgres && driver.execute) return (await driver.execute(tx, this.store.render(sql), values)) === 1;
    await this.store.query(tx, sql, values);
    return true;
  }

  /** Returns false if the name may have had a row. Waits for a transaction that is inserting one. */
  async #insertCopy(tx: Tx, { name, key, id, fingerprint }: Marker): Promise<boolean> {
    const { driver } = this.store;
    const values = [name, key, id, fingerprint];
    // IGNORE hides only a duplicate, because the table has just accepted these values.
    const sql =
      driver.dialect === "mysql" ? `INSERT IGNORE ${INTO_COPY}` : `INSERT ${INTO_COPY} ON CONFLICT DO NOTHING`;

    if (driver.execute) return (await driver.execute(tx, this.store.render(sql), values)) === 1;
    await this.store.query(tx, sql, values);
    return false;
  }

  /** Throws unless the transaction still has the marker that it inserted with the fingerprint `first`. */
  async #finalize(tx: Tx, marker: Marker, first: string | null): Promise<void> {
    const { driver } = this.store;
    const values = [marker.fingerprint, marker.name, marker.key, first];
    const isProvisional = first !== marker.fingerprint;
    if (isProvisional && driver.execute) {
      if ((await driver.execute(tx, this.store.render(FINALIZE), values)) !== 1) throw new Error(MARKER_LOST);
      return;
    }
    if ((await this.#read(tx, marker)) !== first) throw new Error(MARKER_LOST);
    if (isProvisional) await this.store.query(tx, FINALIZE, values);
  }

  async #read(tx: Tx, { name, key }: Marker, clauses = ""): Promise<string | null | undefined> {
    return (await this.store.query(tx, SELECT + clauses, [name, key]))[0];
  }
}

function describe({ name, key, id, messageName }: Marker): string {
  const message = messageName ?? (id && `message ${JSON.stringify(id)}`);
  return `key ${JSON.stringify(key)} of consumer "${name}"${message ? ` (${message})` : ""}`;
}

function copyOf(marker: Marker): Marker {
  return { ...marker, name: otherName(marker), key: otherKey(marker) };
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
  if (!isSameOperation(marker.fingerprint, stored)) throw new ConflictError();
}
