// Statements cannot escape from their transaction.
import assert from "node:assert/strict";
import { Inbox } from "consign-outbox";
import { assertEmitted, deliver } from "consign-outbox/testing";
import { dialect, EXISTING_ACCOUNT, inTransaction } from "../library.js";
import { causedBy, fail, type Fixture, gate, newAccountId, newId, prefix, test } from "./fixture.js";

export function testTransactions<Tx>(fixture: Fixture<Tx>): void {
  testLateSteps(fixture);
  testNesting(fixture);
  testControl(fixture);
  testHiddenErrors(fixture);
}

// kysely-org/kysely#1604, typeorm/typeorm#1014
function testLateSteps<Tx>(fixture: Fixture<Tx>): void {
  const { library, store } = fixture;

  test("a step of Promise.all cannot write after the handler has failed", async () => {
    const [effect, account, { opened, open }] = [newId(), newAccountId(), gate()];
    const steps: Promise<unknown>[] = [];
    const handle = fixture.delivery(async (tx) => {
      steps.push(opened.then(() => fixture.write(tx, effect)));
      steps.push(opened.then(() => fixture.write(store.current() ?? library.autocommit, effect)));
      steps.push(opened.then(() => library.createAccount?.(tx, account) ?? fixture.write(tx, effect)));
      await Promise.all([...steps, fail()]);
    });

    assert.equal((await handle()).outcome, "failed");
    open();

    for (const step of steps) await assert.rejects(step, causedBy(/transaction has ended/));
    assert.deepEqual(await fixture.counts(effect), [0]);
    assert.deepEqual(await fixture.rows(`SELECT 1 FROM account WHERE id = ${account}`), []);
  });

  test("steps that the handler did not await finish before the commit", async () => {
    const effects = [newId(), newId()];
    const steps: Promise<void>[] = [];
    const handle = fixture.delivery((tx) => {
      const writeSeveral = async (effect: string) => {
        for (let count = 0; count < 4; count++) await fixture.write(tx, effect);
      };
      steps.push(...effects.map(writeSeveral));
      return Promise.resolve();
    });

    assert.equal((await handle()).outcome, "applied");

    assert.deepEqual(await fixture.counts(...effects), [4, 4]);
    await Promise.all(steps);
    fixture.takeWarnings("did not use");
  });

  test("a step that comes after the commit names the message that lacks it", async () => {
    const [id, key] = [newId(), newId()];
    const { opened, open } = gate();
    let step = opened;
    const inbox = new Inbox("node", store).on("Sold", { key: "sale:{key}", optionalTransaction: true }, (tx) => {
      step = opened.then(() => fixture.write(tx, newId()));
      return Promise.resolve();
    });

    await inbox.handle({ id, type: "Sold", body: Buffer.from(JSON.stringify({ key })) });
    open();

    await assert.rejects(step, causedBy(new RegExp(`"sale:${key}".*"${id}".*counts as applied`)));
  });

  test("an event cannot be written after its transaction has ended, even during the next one", async () => {
    const type = newId();
    const ended = await store.transaction((tx) => Promise.resolve([tx] as const));

    await store.transaction(() => assert.rejects(store.emit(ended[0], { type, payload: 1 }), /transaction/));

    assert.deepEqual(
      await fixture.rows(`SELECT 1 FROM ${prefix}outbox_event WHERE event_type = '${type}'`),
      [],
    );
  });

  test("work that outlives a committed transaction gets its own", async () => {
    const [effect, { opened, open }] = [newId(), gate()];
    const later = () => store.transaction((tx) => fixture.write(tx, effect));
    const [step] = await store.transaction(() => Promise.resolve([opened.then(later)]));

    open();
    await step;

    assert.deepEqual(await fixture.counts(effect), [1]);
  });

  test("a late step of a failed nested transaction cannot write in the outer one", async () => {
    const [effect, { opened, open }] = [newId(), gate()];

    await store.transaction(async (tx) => {
      let step = opened;
      const work = () => Promise.all([(step = opened.then(() => fixture.write(tx, effect))), fail()]);
      await assert.rejects(store.transaction(work, { tx }), /failed on request/);
      open();
      await assert.rejects(step, causedBy(/transaction has ended/));
    });

    assert.deepEqual(await fixture.counts(effect), [0]);
  });
}

function testNesting<Tx>(fixture: Fixture<Tx>): void {
  const { library, store } = fixture;

  test("store.transaction in a handler rolls back with it, unless it is independent", async () => {
    const [nested, independent] = [newId(), newId()];
    let attempts = 0;
    const handle = fixture.delivery(async (tx) => {
      await store.transaction((inner) => fixture.write(inner, nested), { tx });
      await store.transaction((own) => fixture.write(own, independent), { independent: true });
      if (++attempts === 1) await fail();
    });

    assert.deepEqual([(await handle()).outcome, (await handle()).outcome], ["failed", "applied"]);
    assert.deepEqual(await fixture.counts(nested, independent), [1, 2]);
    assert.deepEqual(fixture.takeWarnings("did not use"), []);
  });

  test("more handlers than connections can each call store.transaction", async () => {
    const effect = newId();
    const handler = (tx: Tx) => store.transaction((inner) => fixture.write(inner, effect), { tx });

    await Promise.all(Array.from({ length: 15 }, () => fixture.delivery(handler)()));

    assert.deepEqual(await fixture.counts(effect), [15]);
  });

  test("concurrent nested transactions succeed or fail separately", async () => {
    const [kept, undone] = [newId(), newId()];
    const keep = (tx: Tx) => store.transaction((inner) => fixture.write(inner, kept), { tx });
    const undo = (tx: Tx) => store.transaction((inner) => fixture.write(inner, undone).then(fail), { tx });

    await store.transaction((tx) => Promise.allSettled([keep(tx), undo(tx), keep(tx)]));

    assert.deepEqual(await fixture.counts(kept, undone), [2, 0]);
  });

  test("a nested transaction that is not awaited finishes before the commit", async () => {
    const effect = newId();
    const write = (tx: Tx) => fixture.write(tx, effect);

    await store.transaction((tx) => Promise.resolve(void store.transaction(write, { tx })));

    assert.deepEqual(await fixture.counts(effect), [1]);
  });

  test("a nested rollback that undoes a concurrent statement fails the transaction", async () => {
    const [started, written] = [gate(), gate()];
    const work = async (tx: Tx) => {
      const nested = store.transaction(() => (started.open(), written.opened.then(fail)), { tx });
      await started.opened;
      await fixture.write(tx, newId());
      written.open();
      await assert.rejects(nested, /failed on request/);
    };

    await assert.rejects(store.transaction(work), causedBy(/undid a concurrent statement/));
  });

  test("a nested transaction cannot change the isolation level", async () => {
    const work = (tx: Tx) => store.transaction(() => Promise.resolve(), { tx, isolation: "serializable" });

    await assert.rejects(store.transaction(work), /isolation level/);
  });

  test("a transaction has the isolation level that it asks for", async () => {
    for (const [isolation, expected] of [
      ["read committed", true],
      ["repeatable read", false],
    ] as const) {
      const effect = newId();
      const select = `SELECT 1 FROM effect WHERE order_id = '${effect}'`;
      const seesLaterCommit = async (tx: Tx) => {
        await library.execute(tx, select);
        await fixture.rows(
          `INSERT INTO ${prefix}outbox_event (event_id, event_type, payload)
            VALUES ('${effect}', '${effect}', '1')`,
        );
        return assertEmitted(store, tx, effect).then(
          () => true,
          () => false,
        );
      };

      assert.equal(await store.transaction(seesLaterCommit, { isolation }), expected);
    }
  });

  test("once joins the transaction that it gets", async () => {
    const [key, inbox] = [newId(), new Inbox("node", store)];
    const once = (tx: Tx) => inbox.once(key, (inner) => fixture.write(inner, key), { tx });

    await assert.rejects(
      store.transaction((tx) => once(tx).then(fail)),
      /failed on request/,
    );
    assert.deepEqual(await store.transaction((tx) => Promise.all([once(tx), once(tx)])), [true, false]);
    assert.deepEqual(await fixture.counts(key), [1]);
  });

  test("once sees a marker that is newer than the snapshot of the application's transaction", async () => {
    const [key, inbox] = [newId(), new Inbox("node", store)];

    await library.transaction(async (tx) => {
      await library.execute(tx, `SELECT 1 FROM ${prefix}consumed_operation WHERE business_key = '${key}'`);
      await fixture.rows(
        `INSERT INTO ${prefix}consumed_operation (consumer_name, business_key) VALUES ('node', '${key}')`,
      );

      assert.equal(await inbox.once(key, fail, { tx }), false);
    });
  });

  test("a duplicate does not undo a concurrent statement of the application's transaction", async () => {
    const [key, effect] = [newId(), newId()];
    await new Inbox("node", store).once(key, (tx) => fixture.write(tx, key));
    let writes = 0;

    await library.transaction(async (tx) => {
      let isDone = false;
      const once = new Inbox("node", store).once(key, fail, { tx }).finally(() => (isDone = true));
      for (; !isDone; writes++) await fixture.write(tx, effect);
      assert.equal(await once, false);
    });

    assert.deepEqual(await fixture.counts(effect), [writes]);
  });

  test("once refuses to join where no transaction is open", async () => {
    await library.execute(library.autocommit, "SELECT 1");

    await assert.rejects(
      new Inbox("node", store).once(newId(), fail, { tx: library.autocommit }),
      /open transaction/,
    );
  });

  test("a handler that never uses its transaction is reported once, unless that is declared", async () => {
    const elsewhere = () => fixture.rows(`INSERT INTO effect (order_id) VALUES ('${newId()}')`);
    const inbox = new Inbox("node", store).on("Sold", {}, elsewhere);
    inbox.on("Declared", { optionalTransaction: true }, elsewhere);

    for (const type of ["Sold", "Sold", "Declared"]) {
      assert.equal((await inbox.handle({ id: newId(), type, body: Buffer.from("1") })).outcome, "applied");
    }

    assert.match(
      fixture.takeWarnings("did not use its transaction").join("\n"),
      /^consumer "node".*"Sold".*$/,
    );
  });
}

// brianc/node-postgres#2231 and #1859
function testControl<Tx>(fixture: Fixture<Tx>): void {
  const { library, store } = fixture;
  const nest = (tx: Tx, work: (tx: Tx) => Promise<unknown>) =>
    library.nest?.(tx, work) ??
    inTransaction(
      (sql) => library.execute(tx, sql),
      () => work(tx),
    );

  test("the library's own transaction inside a handler is a savepoint", async () => {
    const [debit, undone, credit] = [newId(), newId(), newId()];
    let attempts = 0;
    const handle = fixture.delivery(async (tx) => {
      await nest(tx, (nested) => fixture.write(nested, debit));
      await assert.rejects(
        nest(tx, (nested) => fixture.write(nested, undone).then(fail)),
        /failed on request/,
      );
      if (++attempts === 1) await fail();
      await fixture.write(tx, credit);
    });

    assert.deepEqual([(await handle()).outcome, (await handle()).outcome], ["failed", "applied"]);
    assert.deepEqual(await fixture.counts(debit, undone, credit), [1, 0, 1]);
  });

  test("a statement that would end the transaction fails it, even if its error is hidden", async () => {
    const effect = newId();
    const statements = ["ROLLBACK", "/* done */ commit;", "SELECT 1; COMMIT", "COMMIT AND CHAIN", "BEGIN"];
    statements.push(...(dialect === "postgres" ? ["END", "ABORT"] : ["START TRANSACTION READ ONLY"]));
    for (const statement of statements) {
      const handle = fixture.delivery(async (tx) => {
        await fixture.write(tx, effect);
        await library.execute(tx, statement).catch(() => {});
        await fixture.write(tx, effect).catch(() => {});
      });

      assert.equal((await handle()).outcome, "failed", statement);
    }
    assert.deepEqual(await fixture.counts(effect), [0]);
  });

  test("text that only mentions a keyword is no transaction control", async () => {
    const statements = ["SELECT '; COMMIT'", "SELECT 1 /* ; commit */", "SELECT CASE WHEN 1 = 1 THEN 1 END"];
    if (dialect === "postgres") statements.push("DO $x$ BEGIN PERFORM 1; END $x$", "SELECT E'\\'; END'");
    else statements.push("SELECT '\\'; COMMIT'", "SELECT 1 AS `; commit`");

    await store.transaction(async (tx) => {
      for (const statement of statements) await library.execute(tx, statement);
    });
  });

  test("deliver guards the handler in the application's transaction, which stays usable", async () => {
    const [undone, kept] = [newId(), newId()];
    const inbox = new Inbox("node", store).on("Sold", {}, async (tx) => {
      await store.transaction((nested) => fixture.write(nested, undone), { tx });
      await (library.commit?.(tx) ?? library.execute(tx, "COMMIT"));
    });

    await library.transaction(async (tx) => {
      await assert.rejects(deliver(inbox, tx, "Sold", {}), causedBy(/is not allowed/));
      await fixture.write(tx, kept);
    });

    assert.deepEqual(await fixture.counts(undone, kept), [0, 1]);
  });
}

function testHiddenErrors<Tx>(fixture: Fixture<Tx>): void {
  const { library, store } = fixture;

  if (dialect === "postgres") {
    test("store.transaction throws after a hidden error that aborted it", async () => {
      await assert.rejects(store.transaction((tx) => library.execute(tx, EXISTING_ACCOUNT).catch(() => {})));
    });
    return;
  }

  test("a statement that waits behind a deadlock does not commit by itself", async () => {
    const [effect, ours] = [newId(), newAccountId()];
    const theirs = ours + 1;
    const work = async (tx: Tx) => {
      const create = (id: number) => library.createAccount?.(tx, id) ?? library.execute(tx, insert(id));
      await create(ours);
      await Promise.allSettled([create(theirs), fixture.write(tx, effect), fixture.rows(insert(ours))]);
    };
    await fixture.rows("BEGIN");
    // MySQL rolls back the transaction that has changed fewer rows.
    await fixture.rows(`INSERT INTO scratch VALUES ${Array.from({ length: 100 }, () => "(1)").join()}`);
    await fixture.rows(insert(theirs));

    await assert.rejects(
      store.transaction(work).finally(() => fixture.rows("ROLLBACK")),
      /after a deadlock/,
    );

    assert.deepEqual(await fixture.counts(effect), [0]);
  });
}

function insert(account: number): string {
  return `INSERT INTO account VALUES (${account}, 0)`;
}
