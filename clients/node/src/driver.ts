// The interface between a store and a database library.

export type Dialect = "postgres" | "mysql";
export type Isolation = "read committed" | "repeatable read" | "serializable";
export type Value = string | number | bigint | null;

/**
 * What a store needs from a database library. Implement it for a library that has no adapter, and pass it to
 * `new Store`.
 */
export interface Driver<Tx> {
  dialect: Dialect;
  /** Set this if the library takes `?` on PostgreSQL too. By default, statements there have `$1`, `$2`, … */
  placeholder?: "?";
  /**
   * Opens a new transaction, resolves after COMMIT, and rolls back if `work` throws. The store refuses an
   * isolation level if this function does not declare that parameter.
   */
  transaction<T>(work: (tx: Tx) => Promise<T>, isolation?: Isolation): Promise<T>;
  /** @internal Like `transaction`, for a library whose own time limit would end a handler's transaction. */
  untimedTransaction?<T>(work: (tx: Tx) => Promise<T>, isolation?: Isolation): Promise<T>;
  /**
   * Set this if `transaction` throws when PostgreSQL answers COMMIT with a rollback. Otherwise the store
   * finds an aborted transaction with one more statement.
   */
  detectsRollback?: boolean;
  /** Runs `work` in a savepoint. Needed only if `query` cannot run SAVEPOINT. */
  savepoint?<T>(tx: Tx, work: (tx: Tx) => Promise<T>): Promise<T>;
  isInTransaction(tx: Tx): boolean | Promise<boolean>;
  /** Runs a statement, and returns the rows of a SELECT. */
  query(tx: Tx, sql: string, values: Value[]): Promise<Record<string, unknown>[]>;
  /**
   * Runs an INSERT, UPDATE or DELETE, and returns the number of rows. It saves the inbox a statement per message,
   * and `cancel` needs it.
   */
  execute?(tx: Tx, sql: string, values: Value[]): Promise<number>;
  /**
   * @internal Like `execute`, for a statement that runs for each message. `first` is the first such statement of the
   * transaction. No statement is shared with another `first`, so that a reset shows before the handler runs.
   */
  executePrepared?(tx: Tx, statement: Statement, first: Statement): Promise<number>;
  /** @internal Closes a statement that will not run again, for a library that keeps each text prepared. */
  unprepare?(tx: Tx, sql: string): void;
  /**
   * @internal Runs a SELECT outside any transaction. It is for a library that ends a transaction by itself after
   * a timeout, so that the store could not restore a setting of MySQL's session.
   */
  queryOutside?(sql: string, values: Value[]): Promise<unknown>;
  /** @internal Describes the pool for a worker. Without this method, the worker needs `databaseUrl`. */
  describePool?(): PoolDescription;
  /**
   * Returns the transaction that the application gets: one that sends its statements through `guard`. Without
   * this method, the application gets `tx` itself, which may still work after the transaction has ended.
   */
  guard?(tx: Tx, guard: Guard): Tx | Promise<Tx>;
}

export interface Statement {
  sql: string;
  values: Value[];
}

/** @internal The connection's session no longer has a prepared statement. The connection will prepare no other. */
export class StatementLostError extends Error {}

/** @internal */
export interface PoolDescription {
  /** The maximum number of connections. */
  size?: number;
  /** Returns the URL with which consign connects as the pool does. Throws if no URL is certain to do so. */
  url(): string;
}

/** Keeps the application's statements inside their transaction. */
export interface Guard {
  /**
   * Calls `send` with the statement to run, which is a savepoint in place of a nested BEGIN. Rejects if the
   * transaction has ended, or if the statement would end it.
   */
  run<T>(sql: string, send: (sql: string) => PromiseLike<T>): Promise<T>;
  /** Like `run`, for a statement without a promise: returns the statement to run, or throws. */
  check(sql: string): string;
  /** Throws, and makes the transaction fail. For a call that would end the transaction, such as `end()`. */
  refuse(call: string): never;
}

/** Returns a view of `target` in which `members` replace its own. */
export function override<T extends object>(target: T, members: Record<string, unknown>): T {
  return new Proxy(target, {
    get: (_, name): unknown =>
      typeof name === "string" && Object.hasOwn(members, name) ? members[name] : Reflect.get(target, name),
  });
}

/** Returns methods that the guard refuses, for `override`. */
export function refused(guard: Guard, ...names: string[]): Record<string, () => never> {
  return Object.fromEntries(names.map((name) => [name, () => guard.refuse(`${name}()`)]));
}
