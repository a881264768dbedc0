import type { Driver } from "./driver.js";
import { requireLibrary } from "./libraries.js";
import { mysqlDriver } from "./mysql2.js";
import { watchPool } from "./outside.js";
import { pgDriver } from "./pg.js";
import { Scope, type Work } from "./scope.js";
import { Store, type StoreOptions } from "./store.js";

/** The parts of Drizzle's session and transaction that the store uses. */
interface Session<Tx> {
  client: object;
  transaction(work: (tx: Tx) => Promise<Tx>): Promise<Tx>;
}
interface Internals<Tx> {
  session: Session<Tx>;
}
/** The driver of pg or mysql2. */
type Base = Driver<object> & Required<Pick<Driver<object>, "execute" | "describePool" | "guard">>;

const DRIVERS: Record<string, ((pool: never) => unknown) | undefined> = {
  NodePgSession: pgDriver,
  MySql2Session: mysqlDriver,
};

/**
 * Returns a store on Drizzle, with a pool of node-postgres or mysql2. Its transaction is the argument of a
 * `db.transaction` function.
 */
export function drizzleStore<Tx extends object>(
  db: { transaction<T>(work: (tx: Tx) => Promise<T>): Promise<T> },
  options?: StoreOptions,
): Store<Tx> {
  requireLibrary("Drizzle", db, "session");
  const internals = (value: object) => value as Internals<Tx>;
  const clientOf = (tx: Tx) => internals(tx).session.client;
  const { session } = internals(db);
  const kind = String(Reflect.get(session.constructor, Symbol.for("drizzle:entityKind")));
  const base = DRIVERS[kind]?.(session.client as never) as Base | undefined;
  if (!base) {
    throw new TypeError(
      `drizzleStore does not support ${kind}: use drizzle-orm/node-postgres or drizzle-orm/mysql2`,
    );
  }
  if (!("totalCount" in session.client || "getConnection" in session.client)) {
    throw new TypeError("drizzleStore cannot use a single connection: create the database with a pool");
  }

  // Drizzle creates a transaction object only between its own BEGIN and COMMIT, which go nowhere here. The
  // store sends its own, because Drizzle neither survives a lost connection nor notices a rollback at COMMIT.
  async function transactionOn(client: object): Promise<Tx> {
    const muted = { client: { query: () => Promise.resolve([{}]) }, logger: { logQuery() {} } };
    const own = Object.assign(Object.create(session) as Session<Tx>, muted);
    const tx = await own.transaction((created) => Promise.resolve(created));
    Reflect.deleteProperty(own, "logger");
    Object.assign(own, { client });
    return tx;
  }

  const executePrepared = base.executePrepared?.bind(base);
  const driver: Driver<Tx> = {
    dialect: base.dialect,
    detectsRollback: true,
    transaction: (work, isolation) => base.transaction(async (client) => work(await transactionOn(client)), isolation),
    isInTransaction(tx) {
      requireLibrary("Drizzle", tx, "session");
      return base.isInTransaction(clientOf(tx));
    },
    query: (tx, sql, values) => base.query(clientOf(tx), sql, values),
    execute: (tx, sql, values) => base.execute(clientOf(tx), sql, values),
    executePrepared: executePrepared && ((tx, ...statements) => executePrepared(clientOf(tx), ...statements)),
    unprepare: (tx, sql) => base.unprepare?.(clientOf(tx), sql),
    describePool: () => base.describePool(),
    async guard(tx, guard) {
      const guarded: Tx = await transactionOn(await base.guard(clientOf(tx), guard));
      // Drizzle's own savepoints would overlap, under one name, if they ran concurrently.
      const transaction = async (work: Work<Tx, unknown>) => {
        guard.check("");
        return Scope.join(driver, guarded, work);
      };
      return Object.assign(guarded, { transaction });
    },
  };
  return watchPool(session.client, new Store(driver, options));
}
