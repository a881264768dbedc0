// The libraries of the default run. Each function loads only its own, to show that the others are optional.
import { mysqlStore } from "consign-outbox/mysql2";
import { pgStore } from "consign-outbox/pg";
import { prismaStore } from "consign-outbox/prisma";
import type { Connection } from "mysql2/promise";
import type * as Pg from "pg";
import type { Prisma, PrismaClient } from "./generated/postgres/client.js";
import { dialect, inTransaction, type Library, url } from "./library.js";

export function onPg({ Client, Pool }: Pick<typeof Pg, "Client" | "Pool">): Library<Pg.ClientBase> {
  const pool = new Pool({ connectionString: url }).on("error", () => {});
  // The tests break the pool's connections, so this client connects only when it is first used.
  const autocommit = new Client(url).on("error", () => {});
  let connected: Promise<unknown> | undefined;
  return {
    store: (options) => pgStore(pool, options),
    autocommit,
    async execute(client, sql) {
      if (client === autocommit) await (connected ??= autocommit.connect());
      await client.query(sql);
    },
    async transaction(work) {
      const client = await pool.connect();
      await inTransaction(
        (sql) => client.query(sql),
        () => work(client),
      ).finally(() => client.release());
    },
  };
}

export async function onMysql2(): Promise<Library<Connection>> {
  const pool = (await import("mysql2/promise")).createPool(url);
  const nest = async (connection: Connection, work: (tx: Connection) => Promise<unknown>) => {
    await connection.beginTransaction();
    try {
      await work(connection);
      await connection.commit();
    } catch (error) {
      await connection.rollback();
      throw error;
    }
  };
  return {
    store: (options) => mysqlStore(pool, options),
    autocommit: pool,
    execute: (connection, sql) => connection.query(sql),
    createAccount: (connection, id) => connection.execute("INSERT INTO account VALUES (?, 0)", [id]),
    async transaction(work) {
      const connection = await pool.getConnection();
      await nest(connection, work).finally(() => connection.release());
    },
    nest,
    commit: (connection) => connection.commit(),
  };
}

/** `timeout` is Prisma's own limit for a transaction, in milliseconds. */
export async function connectPrisma(timeout = 60_000): Promise<PrismaClient> {
  const transactionOptions = { maxWait: 60_000, timeout };
  if (dialect === "mysql") {
    const { PrismaMariaDb } = await import("@prisma/adapter-mariadb");
    const generated = await import("./generated/mysql/client.js");
    // Both clients have the same model.
    const Client = generated.PrismaClient as unknown as typeof PrismaClient;
    return new Client({ adapter: new PrismaMariaDb(url), transactionOptions });
  }
  const { PrismaPg } = await import("@prisma/adapter-pg");
  const generated = await import("./generated/postgres/client.js");
  return new generated.PrismaClient({ adapter: new PrismaPg(url), transactionOptions });
}

export function onPrisma(prisma: PrismaClient): Library<Prisma.TransactionClient> {
  return {
    store: (options) => prismaStore(prisma, { dialect, ...options }),
    autocommit: prisma,
    execute: (tx, sql) => tx.$executeRawUnsafe(sql),
    createAccount: async (tx, id) => tx.account.create({ data: { id, points: 0 } }),
    transaction: (work) => prisma.$transaction(work),
    nest: (tx, work) => tx.$transaction(work),
    commit: (tx) => tx.$executeRaw`COMMIT`,
  };
}
