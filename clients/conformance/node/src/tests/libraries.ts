// What only some libraries let a store see or do.
import assert from "node:assert/strict";
import { Inbox } from "consign-outbox";
import { url } from "../library.js";
import { fail, type Fixture, newId, schema, test } from "./fixture.js";

export function testLibrary<Tx>(name: string, fixture: Fixture<Tx>): void {
  const { library, store } = fixture;
  const onPool = (effect: string) => fixture.write(library.autocommit, effect);

  if (name === "typeorm" || name === "drizzle") {
    test("a handler's write on another connection works, and is reported", async () => {
      const inTransaction = (effect: string) => library.transaction((other) => fixture.write(other, effect));

      for (const audit of [onPool, ...(name === "typeorm" ? [inTransaction] : [])]) {
        const own = fixture.withStore();
        const effect = newId();

        assert.equal((await own.delivery(() => audit(effect))()).outcome, "applied");
        assert.deepEqual(await own.counts(effect), [1]);
        assert.equal(own.takeWarnings("another connection").length, 1);
      }
    });
  }

  if (name === "mysql2") {
    test("a write on the pool is reported only inside a transaction", async () => {
      await onPool(newId());
      assert.deepEqual(fixture.takeWarnings("another connection"), []);

      await store.transaction(() => onPool(newId()));

      assert.equal(fixture.takeWarnings("another connection").length, 1);
    });
  }

  if (name === "pg") {
    test("a write on pg's pool is reported inside a transaction", async () => {
      const pool = new (await import("pg")).Pool({ connectionString: url });
      const logger = { warn: (message: string) => fixture.warnings.push(message) };
      const own = (await import("consign-outbox/pg")).pgStore(pool, { schema, logger });

      await own.transaction(() => pool.query({ text: "DELETE FROM effect WHERE 1 = 0" }));

      assert.equal(fixture.takeWarnings("another connection").length, 1);
      await pool.end();
    });
  }

  if (name === "drizzle") {
    test("Drizzle's concurrent nested transactions succeed or fail separately", async () => {
      const [kept, undone] = [newId(), newId()];
      const keep = (tx: Tx) => fixture.write(tx, kept);
      const undo = (tx: Tx) => fixture.write(tx, undone).then(fail);

      await store.transaction((tx) =>
        Promise.allSettled([keep, undo, keep].map(async (work) => library.nest?.(tx, work))),
      );

      assert.deepEqual(await fixture.counts(kept, undone), [2, 0]);
    });
  }

  if (name === "mysql2") {
    test("a pool with nestTables recognizes a duplicate", async () => {
      const pool = (await import("mysql2/promise")).createPool({ uri: url, nestTables: true });
      const inbox = new Inbox("node", (await import("consign-outbox/mysql2")).mysqlStore(pool, { schema }));
      const key = newId();
      const apply = () => inbox.once(key, (tx) => tx.query("DO 0"), { values: { amount: 1 } });

      assert.deepEqual([await apply(), await apply()], [true, false]);
      await pool.end();
    });
  }
}
