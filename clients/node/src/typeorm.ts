import { isWrite } from "./control.js";
import { type Dialect, type Driver, refused, type Value } from "./driver.js";
import { requireLibrary, unsupportedDatabase } from "./libraries.js";
import { OUTSIDE_WRITE } from "./outside.js";
import { Scope } from "./scope.js";
import { Store, type StoreOptions } from "./store.js";
import { queryOf, unknownPool } from "./worker/database-url.js";
import { describeMysqlPool } from "./worker/mysql-url.js";
import { describePgPool } from "./worker/postgres-url.js";

/** The parts of TypeORM's data source and query runner that the store uses. */
interface Internals<Tx> {
  subscribers: object[];
  /** After `initialize`, `master` is the pool of pg, or `pool` that of mysql2. */
  driver: { master?: object; pool?: object };
  createQueryRunner(): Runner & { manager: Transactor<Tx>; release(): Promise<void> };
  createEntityManager(runner: Runner): Tx;
}
interface Transactor<Tx> {
  transaction<T>(work: (tx: Tx) => Promise<T>): Promise<T>;
  transaction<T>(isolation: string, work: (tx: Tx) => Promise<T>): Promise<T>;
}
interface Runner {
  broadcaster: object;
  isReleased: boolean;
  connect(): Promise<unknown>;
  query(
    sql: string,
    values?: Value[],
    isStructured?: boolean,
  ): Promise<{ records: Record<string, unknown>[]; affected?: number }>;
}

const DIALECTS: Record<string, Dialect | undefined> = {
  postgres: "postgres",
  mysql: "mysql",
  mariadb: "mysql",
};

/** The query runners whose transaction a store has opened or joined. */
const storeRunners = new WeakSet<object>();

/** Returns a store on TypeORM. Its transaction is an `EntityManager` whose transaction has started. */
export function typeormStore<Tx extends { queryRunner?: { isTransactionActive: boolean } }>(
  dataSource: { manager: Tx; options: { type: string } },
  options?: StoreOptions,
): Store<Tx> {
  requireLibrary("TypeORM", dataSource, "createEntityManager");
  const dialect = DIALECTS[dataSource.options.type];
  if (!dialect) throw unsupportedDatabase(dataSource.options.type);
  const source = dataSource as unknown as Internals<Tx>;
  const runnerOf = (tx: Tx) => tx.queryRunner as unknown as Runner;
  // An injected repository, or a service with typeorm-transactional, takes a connection of its own.
  const subscriber = {
    beforeQuery({ queryRunner, query }: { queryRunner: object; query: string }): void {
      if (storeRunners.has(queryRunner) || !isWrite(query)) return;
      if (Scope.active(driver)) store.warnings.once(OUTSIDE_WRITE);
    },
  };
  const driver: Driver<Tx> = {
    dialect,
    async transaction(work, isolation) {
      const runner = source.createQueryRunner();
      try {
        const { manager } = runner;
        return await (isolation ? manager.transaction(isolation.toUpperCase(), work) : manager.transaction(work));
      } finally {
        await runner.release();
      }
    },
    isInTransaction(tx) {
      requireLibrary("TypeORM", tx, "query");
      return tx.queryRunner?.isTransactionActive ?? false;
    },
    query: async (tx, sql, values) => (await runnerOf(tx).query(sql, values, true)).records,
    execute: async (tx, sql, values) => (await runnerOf(tx).query(sql, values, true)).affected ?? 0,
    describePool() {
      const { master, pool } = source.driver;
      if (master) return describePgPool(master);
      if (pool) return describeMysqlPool(pool, queryOf(Reflect.get(dataSource.options, "url")));
      return unknownPool("the data source is not initialized, or has replicas");
    },
    guard(tx, guard) {
      const runner = runnerOf(tx);
      storeRunners.add(runner);
      // `initialize` replaces this list, and may run after the store is created.
      if (!source.subscribers.includes(subscriber)) source.subscribers.push(subscriber);
      const guarded = Object.assign(Object.create(runner) as Runner, refused(guard, "release"));
      guarded.query = (sql, ...rest) => guard.run(sql, (checked) => runner.query(checked, ...rest));
      // TypeORM would refuse a late query itself, with an error that names no event. A stream uses `connect`.
      guarded.isReleased = false;
      guarded.connect = () => guard.run("", () => runner.connect());
      // Entity subscribers get their query runner from the broadcaster.
      guarded.broadcaster = Reflect.construct(runner.broadcaster.constructor, [guarded]) as object;
      return source.createEntityManager(guarded);
    },
  };
  const store = new Store(driver, options);
  return store;
}
