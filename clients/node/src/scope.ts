// A running transaction or savepoint: it guards the application's statements, and nests further transactions.
import { AsyncLocalStorage } from "node:async_hooks";
import { setImmediate } from "node:timers/promises";
import { findControl } from "./control.js";
import type { Driver, Guard } from "./driver.js";
import { databaseCode } from "./errors.js";
import { IdleTime } from "./idle-time.js";
import { leavesPrimary, STAY_ON_PRIMARY } from "./pgpool.js";

export type Work<Tx, T> = (tx: Tx) => Promise<T>;
/** Runs the work in a transaction or in a savepoint. */
export type Begin<Tx> = <T>(work: Work<Tx, T>) => Promise<T>;

// MySQL rolls back the whole transaction at a deadlock, and commits each later statement by itself.
// P2034 is Prisma's code for it.
const MYSQL_DEADLOCKS = ["1213", "P2034"];
const ENDED =
  "the transaction has ended: await every step that uses it, or start unrelated work with " +
  "store.transaction(work, { independent: true })";

/** The scopes that the calling code runs in, the innermost last. */
const context = new AsyncLocalStorage<readonly Scope<unknown>[]>();
/** The transaction whose statement the calling code is part of, as an ORM's hook is. */
const sending = new AsyncLocalStorage<object>();
/** For each transaction that the application opened, the end of the savepoints that wait for it. */
const joinQueues = new WeakMap<object, Promise<unknown>>();
let savepointCount = 0;

export class Scope<Tx> implements Guard {
  /** The guarded transaction. */
  tx: Tx;
  /** The number of statements that the guard has seen. Only the root counts them. */
  statements = 0;
  /** Names the marker that commits with this scope, for the error of a step that comes too late. */
  marker: string | undefined;
  /** Only the root measures it. */
  readonly idleTime = new IdleTime();
  /** Set while a test runs a task. The task's transactions, which would commit by themselves, join this scope. */
  isJoinedByDefault = false;
  readonly root: Scope<Tx>;
  #isOpen = true;
  #hasThrown = false;
  #failure: { message: string; cause?: unknown } | undefined;
  #child: Scope<Tx> | undefined;
  /** Set if code outside this savepoint has run a statement in it, which a rollback would undo unnoticed. */
  #hasOuterStatement = false;
  /** The savepoint that stands for the application's own BEGIN. */
  #begun: string | undefined;
  #children: Promise<unknown> = Promise.resolve();
  #sent: Promise<unknown> = Promise.resolve();

  private constructor(
    readonly driver: Driver<Tx>,
    /** The library's own transaction, which `#run` replaces with the one that `begin` provides. */
    private raw: Tx,
    readonly parent?: Scope<Tx>,
    /** The application's transaction, if the root is a savepoint in it. */
    readonly joined?: Tx,
  ) {
    this.tx = raw;
    this.root = parent?.root ?? this;
  }

  /** Runs `work` in a new transaction. */
  static open<Tx, T>(driver: Driver<Tx>, begin: Begin<Tx>, work: Work<Tx, T>): Promise<T> {
    return new Scope(driver, undefined as Tx).#run(begin, work);
  }

  /** Runs `work` in a savepoint of `tx`, which the store or the application has opened. */
  static join<Tx, T>(driver: Driver<Tx>, tx: Tx, work: Work<Tx, T>): Promise<T> {
    const owner = Scope.#find<Tx>((scope) => scope.tx === tx || scope.joined === tx);
    const current = owner && Scope.#find<Tx>((scope) => scope.root === owner.root);
    const running = current && current.#running();
    if (running) return running.nest(work);
    const scope = new Scope(driver, tx, undefined, tx);
    const previous = joinQueues.get(tx as object) ?? Promise.resolve();
    const result = previous.then(() => scope.#run((inner) => scope.#savepoint(tx, inner), work));
    joinQueues.set(tx as object, settled(result));
    return result;
  }

  /** Returns the scope that the calling code belongs to, even a failed one, whose steps must not commit. */
  static current<Tx>(driver: Driver<Tx>): Scope<Tx> | undefined {
    const scope = Scope.#find<Tx>((each) => each.driver === driver);
    return scope && scope.#running();
  }

  /** Returns the scope that the calling code belongs to, unless its transaction has ended. */
  static active<Tx>(driver: Driver<Tx>): Scope<Tx> | undefined {
    const scope = Scope.current(driver);
    return scope && scope.root.#isOpen ? scope : undefined;
  }

  /** Returns the scope that the calling code belongs to, unless its work has thrown or ended. */
  static joinable<Tx>(driver: Driver<Tx>): Scope<Tx> | undefined {
    const scope = Scope.current(driver);
    return scope && scope.#isOpen && !scope.#hasThrown ? scope : undefined;
  }

  /** Returns the drivers of the calling code's running transactions, the innermost last. */
  static activeDrivers(): object[] {
    return (context.getStore() ?? []).filter((scope) => scope.root.#isOpen).map((scope) => scope.driver);
  }

  static #find<Tx>(matches: (scope: Scope<unknown>) => boolean): Scope<Tx> | undefined {
    return context.getStore()?.findLast(matches) as Scope<Tx> | undefined;
  }

  /** Runs `work` in a savepoint, after the earlier ones, because savepoints cannot overlap. */
  nest<T>(work: Work<Tx, T>): Promise<T> {
    const result = this.#children.then(async () => {
      this.#requireOpen();
      const child = new Scope(this.driver, this.raw, this);
      this.#child = child;
      try {
        await this.root.#sent;
        return await child.#run((inner) => child.#savepoint(this.raw, inner), work);
      } catch (cause) {
        const message = "a nested transaction failed, and its rollback undid a concurrent statement";
        if (child.#hasOuterStatement) this.#failure ??= { message, cause };
        throw cause;
      } finally {
        this.#child = undefined;
      }
    });
    this.#children = settled(result);
    return result;
  }

  check(sql: string): string {
    const scope = this.#caller();
    this.#requireOpen();
    scope.#requireOpen();
    this.root.statements++;
    for (let child = scope.#child; child; child = child.#child) child.#hasOuterStatement = true;
    const control = findControl(sql, this.driver.dialect);
    const begun = scope.#begun;
    if (control === undefined) return sql;
    if (control === "begin" && !begun) {
      scope.#begun = newSavepoint();
      return `SAVEPOINT ${scope.#begun}`;
    }
    if (control === "other") return this.refuse("a statement that starts or ends a transaction");
    if (control === "begin") return this.refuse("a second BEGIN");
    if (!begun) return this.refuse(control.toUpperCase());
    scope.#begun = undefined;
    return `${control === "commit" ? "RELEASE" : "ROLLBACK TO"} SAVEPOINT ${begun}`;
  }

  async run<T>(sql: string, send: (sql: string) => PromiseLike<T>): Promise<T> {
    const text = this.check(sql);
    const { root } = this;
    const isMysql = this.driver.dialect === "mysql";
    const sendInTurn = async () => {
      root.#requireIntact();
      try {
        const result = await root.idleTime.during(() => send(text));
        if (leavesPrimary(text, this.driver.dialect)) await this.#stayOnPrimary(this.raw);
        return result;
      } catch (cause) {
        const message = "the database rolled back the transaction after a deadlock";
        const isDeadlock = isMysql && MYSQL_DEADLOCKS.includes(databaseCode(cause) ?? "");
        if (isDeadlock) root.#failure ??= { message, cause };
        throw cause;
      }
    };
    // A statement that waited in the library's queue would commit after another one's deadlock.
    const mustWait = isMysql && sending.getStore() !== root;
    const result = mustWait ? root.#sent.then(() => sending.run(root, sendInTurn)) : sendInTurn();
    root.#sent = settled(root.#sent, result);
    return result;
  }

  /** Rejects if the connection is closed, or the transaction is aborted. It bypasses the guard. */
  async ping(): Promise<void> {
    await this.driver.query(this.raw, "SELECT 1", []);
  }

  refuse(call: string): never {
    this.fail(`${call} is not allowed in this transaction: return to commit, or throw to roll back`);
  }

  /** Throws, and makes the transaction of the calling code fail. */
  fail(message: string): never {
    const scope = this.#caller();
    // The application may hide the error, and go on as if its call had worked.
    if (this.#isOpen && scope.#isOpen) scope.#failure ??= { message };
    throw new Error(message);
  }

  async #run<T>(begin: Begin<Tx>, work: Work<Tx, T>): Promise<T> {
    try {
      return await begin(async (raw) => {
        this.raw = raw;
        this.tx = this.driver.guard ? await this.driver.guard(raw, this) : raw;
        const outer = (context.getStore() ?? []).filter((scope) => scope.root.#isOpen);
        let value: T;
        try {
          value = await context.run([...outer, this as Scope<unknown>], async () => work(this.tx));
          if (!this.parent) await this.#finishSteps();
        } catch (error) {
          this.#hasThrown = true;
          this.#failure ??= { message: ENDED };
          throw error;
        } finally {
          await this.#close();
        }
        if (this.#begun) this.#failure ??= { message: "a BEGIN inside the transaction has no COMMIT" };
        this.#requireIntact();
        return value;
      });
    } catch (error) {
      this.#failure ??= { message: ENDED };
      throw error;
    }
  }

  /** Lets steps that the work did not await, as in `forEach(async …)`, finish their series of statements. */
  async #finishSteps(): Promise<void> {
    for (let seen; seen !== this.statements; await setImmediate()) {
      seen = this.statements;
      await this.#sent;
    }
  }

  /** Waits for everything that must reach the connection before COMMIT or ROLLBACK. */
  async #close(): Promise<void> {
    for (let children; children !== this.#children; await children) children = this.#children;
    this.#isOpen = false;
    await this.root.#sent;
  }

  async #savepoint<T>(raw: Tx, work: Work<Tx, T>): Promise<T> {
    if (this.driver.savepoint) {
      try {
        return await this.driver.savepoint(raw, work);
      } catch (error) {
        // In the store's own transactions, the guard notices a deadlock.
        if (this.joined !== undefined) await this.#checkTransaction(raw, error);
        throw error;
      }
    }
    const name = newSavepoint();
    const send = (command: string) => this.driver.query(raw, `${command} ${name}`, []);
    await send("SAVEPOINT");
    try {
      const value = await work(raw);
      await send("RELEASE SAVEPOINT");
      return value;
    } catch (error) {
      await send("ROLLBACK TO SAVEPOINT").catch((cause: unknown) => this.#preventCommit(raw, cause));
      await this.#stayOnPrimary(raw);
      throw error;
    }
  }

  /** If this fails, so does the transaction's next statement. */
  async #stayOnPrimary(raw: Tx): Promise<void> {
    if (this.driver.dialect === "postgres") await settled(this.driver.query(raw, STAY_ON_PRIMARY, []));
  }

  /** Prisma and Knex hide the error of a rollback to a savepoint that no longer exists. */
  async #checkTransaction(raw: Tx, cause: unknown): Promise<void> {
    if (this.driver.dialect !== "mysql") return;
    // MySQL accepts this statement only outside a transaction.
    const [probe] = await Promise.allSettled([this.driver.query(raw, "SET TRANSACTION READ WRITE", [])]);
    if (probe.status === "fulfilled") await this.#preventCommit(raw, cause);
  }

  /** Called when the database has ended the transaction, as MySQL does at a deadlock. */
  async #preventCommit(raw: Tx, cause: unknown): Promise<void> {
    this.root.#failure ??= { message: "the transaction ended inside a nested transaction", cause };
    if (this.root.joined === undefined || this.driver.dialect !== "mysql") return;
    // The application's COMMIT would succeed without its earlier changes, so the server must close the
    // connection. The second statement makes the library notice that before its pool reuses the connection.
    for (const sql of ["ROLLBACK RELEASE", "DO 0"]) await settled(this.driver.query(raw, sql, []));
  }

  /** Returns the scope of the code that runs a statement, which may use the `tx` of an outer scope. */
  #caller(): Scope<Tx> {
    const found = Scope.#find<Tx>((scope) => scope.root === this.root);
    return (found && found.#running()) ?? this;
  }

  /** Steps that outlive a successful scope belong to its parent. */
  #running(): Scope<Tx> | undefined {
    if (this.#isOpen || this.#failure) return this;
    return this.parent && this.parent.#running();
  }

  #requireOpen(): void {
    this.#requireIntact();
    if (this.#isOpen) return;
    const marker = this.marker ?? this.root.marker;
    throw new Error(marker ? `${ENDED}. The ${marker} counts as applied without this step` : ENDED);
  }

  #requireIntact(): void {
    if (this.parent) this.parent.#requireIntact();
    if (!this.#failure) return;
    const { message, ...options } = this.#failure;
    const isLate = message === ENDED && this.marker;
    throw new Error(isLate ? `${ENDED}. This step belongs to a failed attempt for the ${this.marker}` : message, options);
  }
}

function newSavepoint(): string {
  return `consign_${++savepointCount}`;
}

/** Keeps no result alive. */
async function settled(...promises: Promise<unknown>[]): Promise<void> {
  await Promise.allSettled(promises);
}
