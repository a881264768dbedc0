import { kyselyStore } from "consign-outbox/kysely";
import { Kysely, MysqlDialect, ParseJSONResultsPlugin, PostgresDialect, sql, type Transaction } from "kysely";
import { createPool } from "mysql2";
import pg from "pg";
import { dialect, type Library, url } from "../../dist/library.js";

interface Tables {
  account: { id: number; points: number };
}

function postgresPool(): pg.Pool {
  const ignore = () => {};
  // Kysely does not listen for the errors of a client that it has taken from the pool.
  return new pg.Pool({ connectionString: url })
    .on("error", ignore)
    .on("connect", (client) => client.on("error", ignore));
}

export function onKysely(): Library<Transaction<Tables>> {
  const db = new Kysely<Tables>({
    dialect:
      dialect === "mysql"
        ? new MysqlDialect({ pool: createPool(url) })
        : new PostgresDialect({ pool: postgresPool() }),
    // The store's own statements must not depend on plugins.
    plugins: [new ParseJSONResultsPlugin()],
  });
  return {
    store: (options) => kyselyStore(db, { dialect, ...options }),
    autocommit: db as Transaction<Tables>,
    execute: (tx, text) => sql.raw(text).execute(tx),
    createAccount: (tx, id) => tx.withoutPlugins().insertInto("account").values({ id, points: 0 }).execute(),
    transaction: (work) => db.transaction().execute(work),
  };
}
