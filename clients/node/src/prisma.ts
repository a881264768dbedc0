import { setImmediate } from "node:timers/promises";
import { type Dialect, type Driver, type Guard, type Isolation, override } from "./driver.js";
import { requireLibrary } from "./libraries.js";
import { STAY_ON_PRIMARY } from "./pgpool.js";
import { Scope } from "./scope.js";
import { Store, type StoreOptions } from "./store.js";

/** The part of Prisma's transaction client that the store uses. The Prisma schema needs no model for it. */
export interface RawClient {
  $executeRawUnsafe(sql: string, ...values: unknown[]): Promise<number>;
  $queryRawUnsafe(sql: string, ...values: unknown[]): Promise<unknown>;
}

export interface PrismaStoreOptions extends StoreOptions {
  dialect: "postgres" | "mysql";
}

interface Transactor<Tx> {
  $transaction<T>(work: (tx: Tx) => Promise<T>, options?: unknown): Promise<T>;
}

interface Extensible<Tx> {
  /** Absent on a client with extensions. */
  $on?: unknown;
  $extends(extension: { query: { $allOperations(operation: Operation): unknown } }): Transactor<Tx>;
}
interface Operation {
  operation: string;
  args: unknown;
  query: (args: unknown) => unknown;
  __internalParams?: { transaction?: { kind: string } };
}

type Method = (...values: unknown[]) => unknown;
/** A string, the strings of a tagged template, or the result of `Prisma.sql`. */
type Statement = string | readonly string[] | { strings: readonly string[] };

const ISOLATIONS = {
  "read committed": "ReadCommitted",
  "repeatable read": "RepeatableRead",
  serializable: "Serializable",
};

/** Prisma needs a timeout, and this is the longest that Node's timers allow. */
const NO_TIMEOUT_MS = 2 ** 31 - 1;

const READ = /^(find|count|aggregate|groupBy)/;
const MOVED_WRITE =
  "an extension has moved this write into another transaction, where it would commit by itself: give the " +
  "store a client without that extension, and run the extension's statements through tx";

/** Returns a store on Prisma 7. Its transaction is the client that `$transaction` passes to its function. */
export function prismaStore<Tx extends RawClient>(
  prisma: { $transaction<T>(work: (tx: Tx) => Promise<T>): Promise<T> },
  options: PrismaStoreOptions,
): Store<Tx> {
  requireLibrary("Prisma", prisma, "$transaction");
  const root = watchExtensions<Tx>(prisma, () => Scope.active(driver)?.fail(MOVED_WRITE));
  const queryRoot = (prisma as Partial<RawClient>).$queryRawUnsafe?.bind(prisma);
  const isolated = (isolation?: Isolation) => isolation && { isolationLevel: ISOLATIONS[isolation] };
  const driver: Driver<Tx> = {
    dialect: options.dialect,
    transaction: (work, isolation) => root.$transaction(work, isolated(isolation)),
    untimedTransaction: usesAccelerate(prisma)
      ? undefined
      : (work, isolation) => root.$transaction(work, { ...isolated(isolation), timeout: NO_TIMEOUT_MS }),
    // Prisma prepares every raw statement, but MySQL cannot prepare SAVEPOINT.
    savepoint: (tx, work) => runNested(tx, options.dialect, work),
    isInTransaction(tx) {
      requireLibrary("Prisma", tx, "$executeRawUnsafe");
      return !("$connect" in tx && tx.$connect);
    },
    async query(tx, sql, values) {
      if (sql.startsWith("SELECT"))
        return (await tx.$queryRawUnsafe(sql, ...values)) as Record<string, unknown>[];
      // Prisma batches a transaction's statements of one tick, and silently skips those after a failed one.
      // A duplicate marker fails, so it must not share a tick with the application's statements.
      await setImmediate();
      await tx.$executeRawUnsafe(sql, ...values);
      return [];
    },
    execute: (tx, sql, values) => tx.$executeRawUnsafe(sql, ...values),
    queryOutside: queryRoot && ((sql, values) => queryRoot(sql, ...values)),
    guard: (tx, guard) => guardClient(tx, guard, options.dialect),
  };
  return new Store(driver, options);
}

/**
 * Returns a client for code that does not take a transaction as an argument. Inside a handler or
 * `store.transaction`, its queries run in that transaction. Anywhere else, it is `prisma`.
 */
export function joiningClient<Client extends object, Tx extends RawClient>(
  prisma: Client,
  store: Store<Tx>,
): Client {
  const current = (name: string | symbol): object => {
    const tx = store.current();
    // A transaction lacks methods such as $disconnect.
    return tx && name in tx ? tx : prisma;
  };
  // The application may keep a model or a method, so each call looks for the transaction.
  const joining = (owner: () => object, name: string | symbol): Method => {
    return (...values) => Reflect.apply(Reflect.get(owner(), name) as Method, owner(), values);
  };
  return new Proxy(prisma, {
    get(_, name): unknown {
      const member: unknown = Reflect.get(prisma, name);
      if (typeof member === "function" && String(name).startsWith("$")) return joining(() => current(name), name);
      if (!isModel(name, member)) return member;
      const model = () => Reflect.get(current(name), name) as object;
      return new Proxy(member, {
        get(_, method): unknown {
          const value: unknown = Reflect.get(member, method);
          return typeof value === "function" ? joining(model, method) : value;
        },
      });
    },
  });
}

/** The proxy of Prisma Accelerate has its own limit for a transaction, and refuses a longer timeout. */
function usesAccelerate(prisma: object): boolean {
  return Boolean((prisma as { _engineConfig?: { accelerateUrl?: string } })._engineConfig?.accelerateUrl);
}

/**
 * Calls `onMovedWrite` if an extension passes a write to `$transaction([…])`, as Prisma's example for row-level
 * security does. That call ignores the running transaction: prisma/prisma#20678.
 */
function watchExtensions<Tx>(prisma: Transactor<Tx>, onMovedWrite: () => void): Transactor<Tx> {
  const client = prisma as Transactor<Tx> & Partial<Extensible<Tx>>;
  if (client.$on || !client.$extends) return prisma;
  return client.$extends({
    query: {
      $allOperations({ operation, args, query, __internalParams }) {
        if (__internalParams?.transaction?.kind === "batch" && !READ.test(operation)) onMovedWrite();
        return query(args);
      },
    },
  });
}

async function runNested<Tx extends RawClient, T>(
  tx: Tx,
  dialect: Dialect,
  work: (nested: Tx) => Promise<T>,
  options?: unknown,
): Promise<T> {
  try {
    return await (tx as Tx & Transactor<Tx>).$transaction(work, options);
  } catch (error) {
    // If this fails, so does the transaction's next statement.
    if (dialect === "postgres") await Promise.allSettled([tx.$executeRawUnsafe(STAY_ON_PRIMARY)]);
    throw error;
  }
}

function guardClient<Tx extends RawClient>(tx: Tx, guard: Guard, dialect: Dialect): Tx {
  const raw = (send: Method) => {
    return (statement: Statement, ...values: unknown[]): unknown => {
      const strings = typeof statement === "string" ? [statement] : statement;
      const sql = ("strings" in strings ? strings.strings : strings).join("?");
      const query = send.call(tx, statement, ...values) as Promise<unknown>;
      return lazily(query, () =>
        guard.run(sql, (text) => (text === sql ? query : tx.$executeRawUnsafe(text))),
      );
    };
  };
  const nest = async (work: ((nested: Tx) => Promise<unknown>) | Promise<unknown>[], options: unknown) => {
    guard.check("");
    const run = async (nested: Tx) => {
      if (typeof work === "function") return work(guardClient(nested, guard, dialect));
      // Prisma would commit a list of queries by itself, on another connection.
      const results: unknown[] = [];
      for (const query of work) results.push(await query);
      return results;
    };
    return runNested(tx, dialect, run, options);
  };
  return new Proxy(tx, {
    get(_, name): unknown {
      const member: unknown = Reflect.get(tx, name);
      if (typeof name !== "string" || !member) return member;
      if (name === "$transaction") return nest;
      if (name === "$queryRawTyped") return guardMethod(tx, member as Method, guard);
      if (/^\$(query|execute)Raw(Unsafe)?$/.test(name)) return raw(member as Method);
      return isModel(name, member) ? guardModel(member, guard) : member;
    },
  });
}

function isModel(name: string | symbol, member: unknown): member is object {
  return typeof name === "string" && /^[a-z]/i.test(name) && typeof member === "object" && member !== null;
}

function guardModel(model: object, guard: Guard): object {
  return new Proxy(model, {
    get(_, name): unknown {
      const member: unknown = Reflect.get(model, name);
      return typeof member === "function" ? guardMethod(model, member as Method, guard) : member;
    },
  });
}

function guardMethod(owner: object, method: Method, guard: Guard): Method {
  return (...values) => {
    guard.check("");
    const query = method.apply(owner, values) as Promise<unknown> | undefined;
    // The method of an extension may return anything.
    if (query?.[Symbol.toStringTag] !== "PrismaPromise") return query;
    return lazily(query, () => guard.run("", () => query));
  };
}

/** Keeps what Prisma's promises can do: they start when they are awaited, and have methods for relations. */
function lazily(query: Promise<unknown>, run: () => Promise<unknown>): Promise<unknown> {
  let result: Promise<unknown> | undefined;
  const start = () => (result ??= run());
  return override(query, {
    then: (...handlers: []) => start().then(...handlers),
    catch: (...handlers: []) => start().catch(...handlers),
    finally: (...handlers: []) => start().finally(...handlers),
  });
}
