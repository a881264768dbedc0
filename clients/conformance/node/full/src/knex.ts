import { knexStore } from "consign-outbox/knex";
import knex, { type Knex } from "knex";
import { dialect, type Library, url } from "../../dist/library.js";

export function onKnex(): Library<Knex.Transaction> {
  // The program's output is for the protocol.
  const log = { warn: console.warn, error: console.warn };
  const db = knex({ client: dialect === "mysql" ? "mysql2" : "pg", connection: url, log });
  return {
    store: (options) => knexStore(db, options),
    autocommit: db as Knex.Transaction,
    execute: async (tx, sql) => void (await tx.raw(sql)),
    createAccount: async (tx, id) => void (await db("account").insert({ id, points: 0 }).transacting(tx)),
    transaction: (work) => db.transaction(work),
    nest: (tx, work) => tx.transaction(work),
    commit: async (tx) => void (await tx.commit()),
  };
}
