import { drizzleStore } from "consign-outbox/drizzle";
import { sql } from "drizzle-orm";
import { int, mysqlTable } from "drizzle-orm/mysql-core";
import { drizzle as drizzleMysql } from "drizzle-orm/mysql2";
import { drizzle as drizzlePostgres } from "drizzle-orm/node-postgres";
import { integer, pgTable } from "drizzle-orm/pg-core";
import { type Library, url } from "../../dist/library.js";

export function onPostgres() {
  const account = pgTable("account", { id: integer().primaryKey(), points: integer() });
  const db = drizzlePostgres(url, { schema: { account } });
  db.$client.on("error", () => {});
  type Tx = Parameters<Parameters<typeof db.transaction>[0]>[0];
  const library: Library<Tx> = {
    store: (options) => drizzleStore(db, options),
    autocommit: db as unknown as Tx,
    execute: (tx, text) => tx.execute(sql.raw(text)),
    async createAccount(tx, id) {
      await tx.query.account.findFirst();
      await tx.insert(account).values({ id, points: 0 });
    },
    transaction: (work) => db.transaction(work),
    nest: (tx, work) => tx.transaction(work),
  };
  return library;
}

export function onMysql() {
  const account = mysqlTable("account", { id: int().primaryKey(), points: int() });
  const db = drizzleMysql(url);
  type Tx = Parameters<Parameters<typeof db.transaction>[0]>[0];
  const library: Library<Tx> = {
    store: (options) => drizzleStore(db, options),
    autocommit: db as unknown as Tx,
    execute: (tx, text) => tx.execute(sql.raw(text)),
    createAccount: (tx, id) => tx.insert(account).values({ id, points: 0 }).execute(),
    transaction: (work) => db.transaction(work),
    nest: (tx, work) => tx.transaction(work),
  };
  return library;
}
