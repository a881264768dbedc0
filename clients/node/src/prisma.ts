import { type Driver, Store, type StoreOptions } from "./store.js";

/** The part of Prisma's transaction client that the store uses. The Prisma schema needs no model for it. */
export interface RawClient {
  $executeRawUnsafe(sql: string, ...values: unknown[]): Promise<number>;
  $queryRawUnsafe(sql: string, ...values: unknown[]): Promise<unknown>;
}

export interface PrismaStoreOptions extends StoreOptions {
  dialect: "postgres" | "mysql";
}

/** Returns a store on Prisma 7. Its transaction is the client that `$transaction` passes to its function. */
export function prismaStore<Tx extends RawClient>(
  prisma: { $transaction<T>(work: (tx: Tx) => Promise<T>): Promise<T> },
  options: PrismaStoreOptions,
): Store<Tx> {
  const driver: Driver<Tx> = {
    dialect: options.dialect,
    transaction: (work) => prisma.$transaction(work),
    // Prisma prepares every raw statement, but MySQL cannot prepare SAVEPOINT.
    savepoint: (tx, work) => (tx as Tx & typeof prisma).$transaction(work),
    isInTransaction: (tx) => !("$connect" in tx && tx.$connect),
    async query(tx, sql, values) {
      if (sql.startsWith("SELECT"))
        return (await tx.$queryRawUnsafe(sql, ...values)) as Record<string, unknown>[];
      await tx.$executeRawUnsafe(sql, ...values);
      return [];
    },
  };
  return new Store(driver, options);
}
