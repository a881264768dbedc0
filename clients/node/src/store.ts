import type { Driver, Isolation, Value } from "./driver.js";
import { eventInsert, newEventId, type OutboxEvent } from "./event.js";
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
    this.checkJoin(options);
    if (options.tx === undefined) return this.begin(options.isolation)(checked);
    if (options.isolation) {
      throw new Error("a nested transaction cannot have an isolation level: set it on the outer transaction");
    }
    return this.#runNested(options.tx, checked);
  }

  /** Returns the transaction of the handler or the `transaction` call that the calling code runs in. */
  current(): Tx | undefined {
    return Scope.current(this.driver)?.tx;
  }

  /** Writes an event in the transaction `tx`, and returns the event's id. */
  async emit(tx: Tx, event: OutboxEvent): Promise<string> {
    const id = event.id ?? newEventId();
    const [sql, values] = eventInsert(id, event, this.driver.dialect);
    if (!(await this.driver.isInTransaction(tx))) {
      throw new Error("call emit() with the open transaction of the business change");
    }
    if (looksSerialized(event.payload)) {
      this.warnings.once(
        `the payload of "${event.type}" is bytes or serialized JSON, and is encoded again: use rawJson()`,
      );
    }
    await this.query(tx, sql, values);
    return id;
  }

  /**
   * @internal Refuses a call in a running transaction that does not say whether it joins. The async context cannot
   * tell: a job in a shared queue inherits the context of the job before it.
   */
  checkJoin({ tx, independent }: JoinOptions<Tx>): void {
    if (tx !== undefined && independent) throw new TypeError("pass either tx or independent, but not both");
    if (tx === undefined && !independent && Scope.active(this.driver)) throw new Error(NESTED_CALL);
  }

  /** @internal Returns a function that opens a new transaction, also inside another one. */
  begin(isolation?: Isolation): Begin<Tx> {
    if (isolation !== undefined && !ISOLATIONS.includes(isolation)) {
      throw new TypeError(`invalid isolation level "${isolation}": use one of ${ISOLATIONS.join(", ")}`);
    }
    if (isolation && this.driver.transaction.length < 2) {
      throw new TypeError("the driver cannot set an isolation level: its transaction() lacks that parameter");
    }
    const begin: Begin<Tx> = (inner) => this.driver.transaction(inner, isolation);
    return async (work) => Scope.open(this.driver, begin, work);
  }

  /** @internal Returns a function that opens a savepoint in `tx`. */
  async join(tx: Tx): Promise<Begin<Tx>> {
    if (!(await this.driver.isInTransaction(tx))) throw new Error("tx must be an open transaction");
    return (work) => Scope.join(this.driver, tx, work);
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

  /** @internal Runs a statement with `?` for values and `@` before the table. Returns its first column. */
  async query(tx: Tx, sql: string, values: Value[] = []): Promise<(string | null)[]> {
    const rows = await this.driver.query(tx, this.render(sql), values);
    const cells = rows.map((row) => Object.values(row)[0] as string | Uint8Array | null);
    return cells.map((cell) => (ArrayBuffer.isView(cell) ? Buffer.from(cell).toString() : cell));
  }

  /** @internal */
  render(sql: string): string {
    let position = 0;
    const isNumbered = this.driver.dialect === "postgres" && !this.driver.placeholder;
    return (isNumbered ? sql.replaceAll("?", () => `$${++position}`) : sql).replace("@", this.prefix);
  }
}
