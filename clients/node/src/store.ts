import type { Driver, Isolation, Value } from "./driver.js";
import { eventInsert, newEventId, type OutboxEvent } from "./event.js";
import { looksSerialized } from "./json.js";
import { unsupportedDatabase } from "./libraries.js";
import { type Begin, Scope, type Work } from "./scope.js";
import { type Logger, Warnings } from "./warnings.js";

const ISOLATIONS: readonly Isolation[] = ["read committed", "repeatable read", "serializable"];
const LOGGED_EVENTS_MAX = 10;
const QUOTED_CHARACTERS_MAX = 80;
const IMPLICIT_JOIN =
  "store.transaction() or once() joined a transaction that it found in the async context, so unrelated work " +
  'in a queue, timer or listener can roll back with it: pass { tx } to join, and set joins: "explicit" on ' +
  "the store";

class TrialEnd extends Error {}

export interface StoreOptions {
  /** The schema of consign's tables, if it is not the connection's default. */
  schema?: string;
  /** Receives the warnings of the store and of its inboxes. Default: `console`. */
  logger?: Logger;
  /**
   * With "explicit", which is recommended, `transaction` and `once` join only a `tx` that you pass. By default,
   * they also join a running transaction that they find in the async context.
   */
  joins?: "explicit" | "implicit";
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
  readonly #joinsImplicitly: boolean;

  constructor(driver: Driver<Tx>, { schema, logger = console, joins = "implicit" }: StoreOptions = {}) {
    if (!["explicit", "implicit"].includes(joins)) {
      throw new TypeError(`invalid joins "${joins}": use "explicit" or "implicit"`);
    }
    if (schema !== undefined && !/^[a-z_][a-z0-9_]{0,62}$/.test(schema)) {
      throw new TypeError(`invalid schema "${schema}": use up to 63 lower-case letters, digits and _`);
    }
    if (!["postgres", "mysql"].includes(driver.dialect)) throw unsupportedDatabase(driver.dialect);
    this.driver = driver;
    this.schema = schema;
    this.prefix = schema ? `${schema}.` : "";
    this.warnings = new Warnings(logger);
    this.#joinsImplicitly = joins === "implicit";
  }

  /**
   * Commits if `work` resolves, and rolls back if it throws. `tx` then stops working. Inside a handler or
   * another transaction, pass the option `tx` or `independent`.
   */
  async transaction<T>(work: (tx: Tx) => Promise<T>, options: TransactionOptions<Tx> = {}): Promise<T> {
    const checked = async (tx: Tx) => {
      const value = await work(tx);
      // After an error that `work` caught, PostgreSQL answers COMMIT with a rollback and no error.
      if (this.driver.dialect === "postgres" && !this.driver.detectsRollback)
        await this.query(tx, "SELECT 1");
      return value;
    };
    const outer = this.findImplicitJoin(options, work);
    if (options.isolation && (outer || options.tx !== undefined)) {
      throw new Error("a nested transaction cannot have an isolation level: set it on the outer transaction");
    }
    if (options.tx !== undefined) return this.#runNested(options.tx, checked);
    if (!outer) return this.begin(options.isolation)(checked);
    return outer.nest(async (tx) => {
      const value = await checked(tx);
      for (const id of Scope.current(this.driver)?.events ?? []) outer.root.nestedEvents.push(id);
      return value;
    });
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
    const scope = Scope.current(this.driver);
    if (scope?.parent) scope.events.push(id);
    return id;
  }

  /** @internal Returns the scope that a call joins without having asked for it. */
  findImplicitJoin({ tx, independent }: JoinOptions<Tx>, work: Work<Tx, unknown>): Scope<Tx> | undefined {
    if (tx !== undefined && independent) throw new TypeError("pass either tx or independent, but not both");
    const outer = tx !== undefined || independent ? undefined : Scope.joinable(this.driver);
    if (!outer) return undefined;
    if (this.#joinsImplicitly) {
      this.warnings.once(IMPLICIT_JOIN);
      return outer;
    }
    this.warnings.once(
      `the function ${JSON.stringify(String(work).slice(0, QUOTED_CHARACTERS_MAX))} got its own transaction ` +
        "inside another one, so it commits even if the outer one rolls back: pass { tx } to join, or " +
        "{ independent: true } if that is intended",
    );
    return undefined;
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
    return async (work) => {
      let nestedEvents: readonly string[] = [];
      try {
        return await Scope.open(this.driver, begin, (tx) => {
          nestedEvents = Scope.current(this.driver)?.nestedEvents ?? [];
          return work(tx);
        });
      } catch (error) {
        if (nestedEvents.length > 0 && !(error instanceof TrialEnd)) this.#reportUndone(nestedEvents);
        throw error;
      }
    };
  }

  /** A job in a shared queue inherits the context of the job before it, and then nests by accident. */
  #reportUndone(ids: readonly string[]): void {
    this.warnings.logger.warn(
      `the events ${ids.slice(0, LOGGED_EVENTS_MAX).join(", ")} were rolled back with an enclosing ` +
        "transaction, after their own store.transaction had resolved: if that work is unrelated, as in a " +
        "shared queue, pass { independent: true }",
    );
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
