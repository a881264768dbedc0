// A Prisma client is generated for one kind of database. Keep only the branch for yours.
import type { PrismaClient } from "./generated/postgres/client.js";

const transactionOptions = { maxWait: 60_000, timeout: 60_000 };

export async function connect(url: string): Promise<PrismaClient> {
  if (url.startsWith("mysql:")) {
    const { PrismaMariaDb } = await import("@prisma/adapter-mariadb");
    const mysql = await import("./generated/mysql/client.js");
    const client: unknown = new mysql.PrismaClient({ adapter: new PrismaMariaDb(url), transactionOptions });
    return client as PrismaClient; // both schemas have the same models
  }
  const { PrismaPg } = await import("@prisma/adapter-pg");
  const postgres = await import("./generated/postgres/client.js");
  return new postgres.PrismaClient({ adapter: new PrismaPg(url), transactionOptions });
}
