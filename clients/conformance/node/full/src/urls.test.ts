// The URL that a worker derives from the settings of Knex and TypeORM. No test connects to these servers.
import assert from "node:assert/strict";
import { test } from "node:test";
import { knexStore } from "consign-outbox/knex";
import { typeormStore } from "consign-outbox/typeorm";
import knex, { type Knex } from "knex";
import { DataSource } from "typeorm";
import { assertAsksForUrl, forgetVariables } from "../../dist/tests/database-urls.js";
import { urlGivenToConsign } from "../../dist/tests/stub-binary.js";

const SERVER = "app:secret@db.invalid:6000/shop";
const connection = { host: "db.invalid", port: 6000, user: "app", password: "secret", database: "shop" };
forgetVariables();

/** Answers the worker's query for the session's settings, which would need a server. */
function storeOf(config: Knex.Config) {
  const db = knex(config);
  const tx = { raw: () => Promise.resolve([[{}]]) };
  Object.assign(db.client, { transaction: (work: (tx: object) => unknown) => work(tx) });
  return knexStore(db, { schema: "shop" });
}

void test("the URL has the password and the TLS settings of Knex", async () => {
  const cases: [Knex.Config, string][] = [
    [{ client: "pg", connection }, `postgres://${SERVER}?sslmode=prefer`],
    [
      { client: "pg", connection: `postgres://${SERVER}?ssl=true` },
      `postgres://${SERVER}?sslmode=verify-full`,
    ],
    [{ client: "mysql2", connection: { ...connection, ssl: {} } }, `mysql://${SERVER}?ssl-mode=verify_ca`],
    [{ client: "mysql2", connection: { uri: `mysql://${SERVER}` } }, `mysql://${SERVER}?ssl-mode=preferred`],
  ];

  for (const [config, expected] of cases) assert.equal(await urlGivenToConsign(storeOf(config)), expected);
});

void test("a worker refuses a TLS parameter that the driver of Knex ignores", async () => {
  const configs: Knex.Config[] = [
    { client: "pg", connection: `postgres://${SERVER}?sslMode=require` },
    { client: "mysql2", connection: { uri: `mysql://${SERVER}?sslMode=REQUIRED` } },
  ];

  for (const config of configs) await assert.rejects(urlGivenToConsign(storeOf(config)), /ignores .* "sslMode"/);
});

void test("a worker refuses a TLS parameter that TypeORM drops from a MySQL URL", async () => {
  const source = new DataSource({ type: "mysql", url: `mysql://${SERVER}?ssl-mode=REQUIRED` });
  Object.assign(source.driver, { pool: { config: { connectionConfig: { ...connection, ssl: false } } } });

  await assert.rejects(urlGivenToConsign(typeormStore(source)), /ignores .* "ssl-mode"/);
});

void test("a worker asks for the URL if the settings can change", async () => {
  await assertAsksForUrl(storeOf({ client: "pg", connection: () => connection }), /no fixed/);
  await assertAsksForUrl(typeormStore(new DataSource({ type: "postgres" })), /not initialized/);
});
