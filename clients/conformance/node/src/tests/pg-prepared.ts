// On pg, a connection prepares the marker's statements.
import assert from "node:assert/strict";
import { Inbox } from "consign-outbox";
import { pgStore } from "consign-outbox/pg";
import type { ClientBase, PoolConfig } from "pg";
import { url } from "../library.js";
import { fail, type Fixture, newId, prefix, schema, test } from "./fixture.js";

/** PostgreSQL keeps a plan after five uses. */
const BUSY = 10;
const PREPARED = "SELECT name FROM pg_prepared_statements WHERE name LIKE 'consign%' ORDER BY name";

/** An inbox whose pool has one connection. */
async function connect(config: PoolConfig = {}) {
  const pool = new (await import("pg")).Pool({ connectionString: url, max: 1, idleTimeoutMillis: 0, ...config });
  const inbox = new Inbox("node", pgStore(pool, { schema }));
  const once = (work: (tx: ClientBase) => Promise<unknown> = () => Promise.resolve(), key = newId()) =>
    inbox.once(key, work, { id: key, optionalTransaction: true });

  return {
    pool,
    once,
    prepared: async () => (await pool.query<{ name: string }>(PREPARED)).rows.map(({ name }) => name),
    apply: async (count: number) => {
      for (let index = 0; index < count; index++) assert.equal(await once(), true);
    },
  };
}

export function testPgPrepared<Tx>(fixture: Fixture<Tx>): void {
  test("a key with quotes and placeholders is stored as it is", async () => {
    for (const options of ["", "-c standard_conforming_strings=off"]) {
      const { pool, once, prepared } = await connect({ options });

      for (let index = 0; index < BUSY; index++) {
        const start = newId();
        const key = `${start}'); \\' $1 $& ? @ é -- \\`;
        assert.deepEqual([await once(undefined, key), await once(fail, key)], [true, false]);

        const columns = "business_key, event_id, fingerprint";
        const rows = await fixture.rows(
          `SELECT ${columns} FROM ${prefix}consumed_operation WHERE business_key LIKE '${start}%'`,
        );
        const row = { business_key: key, event_id: key, fingerprint: null };
        assert.deepEqual(rows, [row, row]);
      }

      assert.equal((await prepared()).length, 2);
      await pool.end();
    }
  });

  test("a prepared statement also stops the commit of writes whose marker is gone", async () => {
    const [effect, { pool, once, prepared, apply }] = [newId(), await connect()];
    await apply(BUSY);
    const restart = async (tx: ClientBase) => {
      await tx.query("/* /* */ */ ROLLBACK AND CHAIN");
      await tx.query("INSERT INTO effect (order_id) VALUES ($1)", [effect]);
    };

    await assert.rejects(once(restart), { message: /^the transaction ended inside the handler/ });

    assert.deepEqual([await fixture.counts(effect), (await prepared()).length], [[0], 2]);
    await pool.end();
  });

  test("a failed cast in a deferred trigger is not taken for a lost marker", async () => {
    const { pool, once } = await connect();
    await pool.query(`CREATE TEMP TABLE amount (text text);
      CREATE FUNCTION pg_temp.convert() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN PERFORM CAST(NEW.text AS int); RETURN NULL; END';
      CREATE CONSTRAINT TRIGGER convert AFTER INSERT ON amount INITIALLY DEFERRED
        FOR EACH ROW EXECUTE FUNCTION pg_temp.convert()`);

    await assert.rejects(
      once((tx) => tx.query("INSERT INTO amount VALUES ('many')")),
      { code: "22P02", message: /"many"/ },
    );
    await pool.end();
  });

  test("a connection replaces its prepared statements, so that their plans follow the table's size", async () => {
    const { pool, prepared, apply } = await connect();
    await apply(BUSY);
    const before = await prepared();

    await apply(100);

    const after = await prepared();
    assert.deepEqual([before.length, after.length, new Set([...before, ...after]).size], [2, 2, 4]);
    await pool.end();
  });

  test("an application that resets its sessions loses no attempt", async () => {
    const { pool, prepared, apply } = await connect();
    await apply(BUSY);
    assert.equal((await prepared()).length, 2);

    await pool.query("DISCARD ALL");

    await apply(BUSY);
    assert.deepEqual(await prepared(), []);
    await pool.end();
  });

  test("nothing is prepared behind PgBouncer", async () => {
    const pooled = new URL(process.env.CONSIGN_TEST_PGBOUNCER_URL ?? "");
    pooled.pathname = new URL(url).pathname;
    const { pool, once } = await connect({ connectionString: pooled.href });

    // Only inside the transaction is the session certain to be the one that has just inserted the marker.
    const check = async (tx: ClientBase) => assert.deepEqual((await tx.query(PREPARED)).rows, []);
    for (let index = 0; index < BUSY; index++) assert.equal(await once(check), true);
    await pool.end();
  });

  test("a pool in pg's pipeline mode applies a key once", async () => {
    const [key, { pool, once, apply }] = [newId(), await connect({ pipeline: true })];
    await apply(BUSY);

    assert.deepEqual([await once(undefined, key), await once(fail, key)], [true, false]);
    await pool.end();
  });
}
