import { cancelEvent } from "./cancel.js";
import type { Driver, Isolation, Value } from "./driver.js";
import { eventInserts, eventRow, type EventRow, type OutboxEvent } from "./event.js";
import { looksSerialized } from "./json.js";
import { unsupportedDatabase } from "./libraries.js";
import { type Begin, Scope, type Work } from "./scope.js";
import { type Logger, Warnings } from "./warnings.js";

const ISOLATIONS: readonly Isolation[] = ["read committed", "repeatable read", "serializable"];
const NESTED_CALL =
  "store.transaction() or once() was called inside a running transaction: pass { tx } to join that transaction, " +
  "or { independent: true } if the work is unrelated, as in a timer, a listener or a shared queue";

class TrialEnd extends Error {}

export interface StoreOptions {
  /** The schema of consign's tables, if it is not the connection's default. */
  schema?: string;
  /** Receives the warnings of the store and of its inboxes. Default: `console`. */
  logger?: Logger;
  /** Has no effect: `transaction` and `once` join only a `tx` that you pass. */
  joins?: "explicit";
}

export interface JoinOptions<Tx> {
  /** An open transaction to join. The work runs in a savepoint, and commits with that transaction. */
  tx?: Tx;
  /** Opens a transaction on another connection even inside a transaction, so that it commits by itself. */
  independent?: boolean;
}

export interface TransactionOptions<Tx = never> extends JoinOptions<Tx> {
  /** Default: the database's setting. A nested transaction cannot have one. */
  isolation?: Isolation;
}

/** consign's tables in your database. `Tx` is your library's transaction. Create one store for each pool. */
export class Store<Tx> {
  /** @internal */
  readonly driver: Driver<Tx>;
  /** @internal */
  readonly schema: string | undefined;
  /** @internal */
  readonly prefix: string;
  /** @internal */
  readonly warnings: Warnings;

  constructor(driver: Driver<Tx>, { schema, logger = console, joins = "explicit" }: StoreOptions = {}) {
    if (joins !== "explicit") {
      throw new TypeError(`invalid joins "${String(joins)}": remove the option, and pass { tx } to nested calls`);
    }
    if (schema !== undefined && !/^[a-z_][a-z0-9_]{0,62}$/.test(schema)) {
      throw new TypeError(`invalid schema "${schema}": use up to 63 lower-case letters, digits and _`);
    }
    if (!["postgres", "mysql"].includes(driver.dialect)) throw unsupportedDatabase(driver.dialect);
    this.driver = driver;
    this.schema = schema;
    this.prefix = schema ? `${schema}.` : "";
    this.warnings = new Warnings(logger);
  }

  /**
   * Commits if `work` resolves, and rolls back if it throws. `tx` then stops working. Inside a handler or
   * another transaction, you must pass the option `tx` or `independent`.
   */
  async transaction<T>(work: (tx: Tx) => Promise<T>, options: TransactionOptions<Tx> = {}): Promise<T> {
    const checked = async (tx: Tx) => {
      const value = await work(tx);
      // After an error that `work` caught, PostgreSQL answers COMMIT with a rollback and no error.
      if (this.driver.dialect === "postgres" && !this.driver.detectsRollback)
        await this.query(tx, "SELECT 1");
      return value;
    };
    const tx = this.chooseJoin(options);
    if (tx === undefined) return this.begin(options.isolation)(checked);
    if (options.isolation && options.tx !== undefined) {
      throw new Error("a nested transaction cannot have an isolation level: set it on the outer transaction");
    }
    return this.#runNested(tx, checked);
  }

  /** Returns the transaction of the handler or the `transaction` call that the calling code runs in. */
  current(): Tx | undefined {
    return Scope.current(this.driver)?.tx;
  }

  /** Writes an event in the transaction `tx`, and returns the event's id. */
  async emit(tx: Tx, event: OutboxEvent): Promise<string> {
    const row = this.#checkEvent(event);
    await this.#insertEvents(tx, [row], "emit");
    return row.event_id;
  }

  /** Like `emit` for many events, which it writes in their order with few statements. Returns their ids. */
  async emitMany(tx: Tx, events: Iterable<OutboxEvent>): Promise<string[]> {
    const rows = Array.from(events, (event, position) => {
      try {
        return this.#checkEvent(event);
      } catch (error) {
        throw withPosition(error, position);
      }
    });
    await this.#insertEvents(tx, rows, "emitMany");
    return rows.map((row) => row.event_id);
  }

  #checkEvent(event: OutboxEvent): EventRow {
    const row = eventRow(event);
    if (looksSerialized(event.payload)) {
      this.warnings.once(
        `the payload of "${event.type}" is bytes or serialized JSON, and is encoded again: use rawJson()`,
      );
    }
    return row;
  }

  async #insertEvents(tx: Tx, rows: readonly EventRow[], method: string): Promise<void> {
    await this.#requireTransaction(tx, method);
    for (const { sql, values, isReusable } of eventInserts(rows, this.driver.dialect)) {
      try {
        await this.query(tx, sql, values);
      } finally {
        if (!isReusable) this.driver.unprepare?.(tx, this.render(sql));
      }
    }
  }

  /**
   * Cancels an event that was emitted with `delayMs`, in the transaction `tx`, and frees its id. Returns false if
   * that is too late, because the event has become due, or if no event has this id.
   */
  async cancel(tx: Tx, eventId: string): Promise<boolean> {
    const execute = this.driver.execute?.bind(this.driver);
    if (typeof eventId !== "string") throw new TypeError("cancel() needs the event's id, which emit() has returned");
    if (!execute) throw new TypeError("cancel() needs the number of changed rows: add execute() to the driver");
    await this.#requireTransaction(tx, "cancel");

    const statements = {
      execute: (sql: string, values: Value[]) => execute(tx, this.render(sql), values),
      query: (sql: string, values: Value[]) => this.query(tx, sql, values),
    };
    return cancelEvent(statements, this.driver.dialect, eventId);
  }

  /**
   * @internal Returns the transaction that a call joins. Refuses a call in a running transaction that does not say
   * whether it joins. The async context cannot tell: a job in a shared queue inherits the context of the job before it.
   */
  chooseJoin({ tx, independent }: JoinOptions<Tx>): Tx | undefined {
    if (tx !== undefined && independent) throw new TypeError("pass either tx or independent, but not both");
    const scope = tx === undefined && !independent ? Scope.active(this.driver) : undefined;
    if (scope && !scope.isJoinedByDefault) throw new Error(NESTED_CALL);
    return scope ? scope.tx : tx;
  }

  /** @internal */
  get canIsolate(): boolean {
    return this.driver.transaction.length >= 2;
  }

  /** @internal Returns a function that opens a new transaction, also inside another one. */
  begin(isolation?: Isolation): Begin<Tx> {
    this.#checkIsolation(isolation);
    const { driver } = this;
    return async (work) => Scope.open(driver, (inner) => driver.transaction(inner, isolation), work);
  }

  /** @internal Like `begin`, but without the library's own time limit. */
  beginUntimed(isolation?: Isolation): Begin<Tx> {
    const open = this.driver.untimedTransaction?.bind(this.driver);
    if (!open) return this.begin(isolation);
    this.#checkIsolation(isolation);
    return async (work) => Scope.open(this.driver, (inner) => open(inner, isolation), work);
  }

  /** @internal Returns a function that opens a savepoint in `tx`. */
  async join(tx: Tx): Promise<Begin<Tx>> {
    if (!(await this.driver.isInTransaction(tx))) throw new Error("tx must be an open transaction");
    return (work) => Scope.join(this.driver, tx, work);
  }

  #checkIsolation(isolation: Isolation | undefined): void {
    if (isolation !== undefined && !ISOLATIONS.includes(isolation)) {
      throw new TypeError(`invalid isolation level "${isolation}": use one of ${ISOLATIONS.join(", ")}`);
    }
    if (isolation && !this.canIsolate) {
      throw new TypeError("the driver cannot set an isolation level: its transaction() lacks that parameter");
    }
  }

  async #requireTransaction(tx: Tx, method: string): Promise<void> {
    if (await this.driver.isInTransaction(tx)) return;
    throw new Error(`call ${method}() with the open transaction of the business change`);
  }

  /** Nests at once in a running scope, whose commit then waits even if the caller does not await the result. */
  async #runNested<T>(tx: Tx, work: Work<Tx, T>): Promise<T> {
    const scope = Scope.joinable(this.driver);
    return scope && scope.tx === tx ? scope.nest(work) : (await this.join(tx))(work);
  }

  /** @internal Runs `work`, and then rolls it back. */
  async tryOut(begin: Begin<Tx>, work: Work<Tx, unknown>): Promise<void> {
    const finished = new TrialEnd("the work has finished");
    try {
      await begin(async (tx) => {
        await work(tx);
        throw finished;
      });
    } catch (error) {
      if (error !== finished) throw error;
    }
  }

  /** @internal Runs a statement with `?` for values and `@` before each table. Returns its first column. */
  async query(tx: Tx, sql: string, values: Value[] = []): Promise<(string | null)[]> {
    const rows = await this.driver.query(tx, this.render(sql), values);
    const cells = rows.map((row) => Object.values(row)[0] as string | Uint8Array | null);
    return cells.map((cell) => (ArrayBuffer.isView(cell) ? Buffer.from(cell).toString() : cell));
  }

  /** @internal */
  render(sql: string): string {
    let position = 0;
    const isNumbered = this.driver.dialect === "postgres" && !this.driver.placeholder;
    return (isNumbered ? sql.replaceAll("?", () => `$${++position}`) : sql).replaceAll("@", this.prefix);
  }
}

/** Changes the error itself, which keeps its class, also if it comes from a payload's `toJSON`. */
function withPosition(error: unknown, position: number): unknown {
  if (!(error instanceof Error)) return error;
  const { message, stack } = error;
  const named = `event ${position} of the list: ${message}`;
  // Node prints the stack, which has its own copy of the message. Reflect.set does not throw on a read-only field.
  Reflect.set(error, "message", named);
  Reflect.set(error, "stack", stack?.replace(`: ${message}`, () => `: ${named}`));
  return error;
}
