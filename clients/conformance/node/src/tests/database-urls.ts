// The URL and the session settings that a worker derives from a pool. No test connects to db.invalid.
import assert from "node:assert/strict";
import { Socket } from "node:net";
import { fileURLToPath } from "node:url";
import type { Store } from "consign-outbox";
import { mysqlStore } from "consign-outbox/mysql2";
import { pgStore } from "consign-outbox/pg";
import type { PoolOptions } from "mysql2/promise";
import type { PoolConfig } from "pg";
import { url } from "../library.js";
import { test } from "./fixture.js";
import { givenToConsign, urlGivenToConsign } from "./stub-binary.js";

const PASSWORD = "p@ss/w rd%";
const LOGIN = "app:p%40ss%2Fw%20rd%25";
const SETTINGS = { host: "db.invalid", port: 6000, user: "app", password: PASSWORD, database: "shop" };
const SERVER = `${LOGIN}@db.invalid:6000/shop`;
/** pg reads a certificate's file at once, but does not parse it. */
const FILE = encodeURIComponent(fileURLToPath(import.meta.url));

export async function assertAsksForUrl<Tx>(store: Store<Tx>, reason: RegExp): Promise<void> {
  await assert.rejects(urlGivenToConsign(store), ({ message }: Error) => {
    assert.match(message, reason);
    assert.match(message, /option databaseUrl$/);
    return !message.includes(PASSWORD);
  });
}

/** The machine's own settings would be part of each URL. */
export function forgetVariables(): void {
  const names = Object.keys(process.env).filter((name) => /^(PG|NODE_EXTRA_CA_CERTS)/.test(name));
  for (const name of names) delete process.env[name];
}

export function testPostgresUrls(): void {
  const base = `postgres://${SERVER}`;
  const storeOf = async (config: PoolConfig) =>
    pgStore(new (await import("pg")).Pool(config), { schema: "consign" });
  const written = (query: string) => ({ connectionString: `${base}?${query}` });

  test("the URL has the server, the options and the TLS settings of pg", async () => {
    forgetVariables();
    const cases: [PoolConfig, string][] = [
      [SETTINGS, `${base}?sslmode=prefer`],
      [{ ...SETTINGS, host: "::1" }, `postgres://${LOGIN}@[::1]:6000/shop?sslmode=prefer`],
      [
        { ...SETTINGS, host: "/run/db" },
        `postgres://${LOGIN}@localhost:6000/shop?host=%2Frun%2Fdb&sslmode=prefer`,
      ],
      [{ ...SETTINGS, options: "-c search_path=eu" }, `${base}?options=-c%20search_path%3Deu&sslmode=prefer`],
      [{ ...SETTINGS, ssl: true }, `${base}?sslmode=verify-full`],
      [{ connectionString: base, ssl: { rejectUnauthorized: false } }, `${base}?sslmode=require`],
      [{ connectionString: base, database: "overridden" }, `${base}?sslmode=prefer`],
      [written("sslmode=require"), `${base}?sslmode=verify-full`],
      [written("sslmode=disable"), `${base}?sslmode=disable`],
      [written("sslmode=no-verify"), `${base}?sslmode=require`],
      [written(`sslrootcert=${FILE}`), `${base}?sslmode=verify-full&sslrootcert=${FILE}`],
      [
        written(`sslcert=${FILE}&sslkey=${FILE}`),
        `${base}?sslmode=verify-full&sslcert=${FILE}&sslkey=${FILE}`,
      ],
      [written("sslsni=1&sslcompression=0&gssencmode=disable&useSSL=false"), `${base}?sslmode=prefer`],
      [written(`sslmode=disable&sslrootcert=${FILE}`), `${base}?sslmode=disable`],
      [written("sslmode=verify-full&channel_binding=require"), `${base}?sslmode=verify-full`],
      // pg ignores Prisma's parameter `schema`, but consign would follow it.
      [written("schema=eu&pgbouncer=true"), `${base}?pgbouncer=true&sslmode=prefer`],
    ];

    for (const [config, expected] of cases)
      assert.equal(await urlGivenToConsign(await storeOf(config)), expected);
  });

  test("a worker refuses a pool that asks for TLS in a spelling that pg ignores", async () => {
    forgetVariables();
    const queries = ["sslMode=require", "ssl-mode=require", "tls=true", "requiressl=1", "channel_binding=require"];

    for (const config of [...queries.map(written), { ...SETTINGS, sslmode: "require" }]) {
      await assert.rejects(urlGivenToConsign(await storeOf(config)), /ignores its TLS .* write sslmode=verify-full/);
    }

    process.env.PGSSLMODE = "verify_full";
    await assert.rejects(urlGivenToConsign(await storeOf(SETTINGS)), /ignores its TLS parameter "PGSSLMODE"/);
    assert.match(await urlGivenToConsign(await storeOf(written("sslmode=disable"))), /sslmode=disable/);
    forgetVariables();
  });

  test("a worker asks for the URL if a setting of pg does not fit into one", async () => {
    const cases: [PoolConfig, RegExp][] = [
      [{ ssl: { ca: "certificate" } }, /"ca"/],
      [{ ssl: { key: "private key" } }, /"key"/],
      [{ ssl: { servername: "other.invalid" } }, /"servername"/],
      [{ password: () => PASSWORD }, /function/],
      [{ stream: () => new Socket() }, /socket/],
    ];

    for (const [config, reason] of cases) {
      await assertAsksForUrl(await storeOf({ ...SETTINGS, ...config }), reason);
    }
  });

  test("the config has the search path that a hook of the pool sets", async () => {
    const pool = new (await import("pg")).Pool({ connectionString: url });
    pool.on("connect", (client) => void client.query("SET search_path = information_schema, public"));

    assert.match((await givenToConsign(pgStore(pool))).config, /^schema = "information_schema, public"$/m);
    await pool.end();
  });
}

export function testMysqlUrls(): void {
  const base = `mysql://${SERVER}`;
  const createPool = async (config: PoolOptions) => (await import("mysql2/promise")).createPool(config);
  /** The pool has the settings, but its connection goes to the test's server. */
  const storeOf = async (config: PoolOptions) => {
    const real = await createPool({ uri: url });
    const pool = Object.assign(await createPool({ ...SETTINGS, ...config }), {
      getConnection: () => real.getConnection(),
    });
    return mysqlStore(pool, { schema: "shop" });
  };

  test("the URL has the server and the TLS settings of mysql2", async () => {
    forgetVariables();
    const cases: [PoolOptions, string][] = [
      [{}, `${base}?ssl-mode=preferred`],
      [{ socketPath: "/run/db.sock" }, `${base}?socket=%2Frun%2Fdb.sock&ssl-mode=preferred`],
      [{ ssl: {} }, `${base}?ssl-mode=verify_ca`],
      [{ ssl: { verifyIdentity: true } }, `${base}?ssl-mode=verify_identity`],
      [{ ssl: { rejectUnauthorized: false } }, `${base}?ssl-mode=required`],
      [{ ssl: { verifyIdentity: true, minVersion: "TLSv1.2" } }, `${base}?ssl-mode=verify_identity`],
    ];

    for (const [config, expected] of cases)
      assert.equal(await urlGivenToConsign(await storeOf(config)), expected);
  });

  test("the store's schema replaces the database of a given URL", async () => {
    const databaseUrl = `mysql://${LOGIN}@db.invalid:6000/other?ssl-mode=required`;

    assert.equal(await urlGivenToConsign(await storeOf({}), { databaseUrl }), `${base}?ssl-mode=required`);
  });

  test("consign gets the database and the time zone that a hook of the pool sets", async () => {
    const pool = await createPool({ uri: url });
    pool.pool.on("connection", (connection) => {
      for (const sql of ["USE information_schema", "SET time_zone = '+09:00'"]) connection.query(sql);
    });

    const given = await givenToConsign(mysqlStore(pool));

    assert.match(given.url, /\/information_schema\?ssl-mode=preferred$/);
    assert.match(given.config, /^time_zone = "\+09:00"$/m);
    await pool.end();
  });

  test("a worker asks for the URL if a setting of mysql2 does not fit into one", async () => {
    await assertAsksForUrl(await storeOf({ ssl: { ca: "certificate" } }), /"ca"/);
    await assertAsksForUrl(await storeOf({ ssl: { minVersion: "TLSv1.3" } }), /"minVersion"/);
    await assertAsksForUrl(await storeOf({ authPlugins: {} }), /"authPlugins"/);
  });
}
