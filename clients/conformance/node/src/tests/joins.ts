// Which transaction a call joins. Queues, timers and listeners inherit the async context of unrelated code.
import assert from "node:assert/strict";
import { Inbox } from "consign-outbox";
import { fail, type Fixture, gate, newId, test } from "./fixture.js";

export function testJoins<Tx>(base: Fixture<Tx>): void {
  testNestedCalls(base);
  for (const joins of ["explicit", undefined] as const) testRequests(base.withStore({ joins }), joins);

  test("invalid or contradictory join options are refused", async () => {
    const { store } = base;

    assert.throws(() => base.withStore({ joins: "implicit" as never }), /invalid joins/);
    await store.transaction(async (tx) => {
      await assert.rejects(store.transaction(fail, { tx, independent: true }), /either tx or independent/);
      await assert.rejects(store.transaction(fail, { tx, isolation: "serializable" }), /isolation level/);
    });
  });
}

function testNestedCalls<Tx>(fixture: Fixture<Tx>): void {
  const { store } = fixture;
  const inbox = new Inbox("node", store);
  const refusal = /pass \{ tx \}.*independent: true/;

  test("a nested call without an option is refused, and the outer transaction goes on", async () => {
    const [nested, outer] = [newId(), newId()];
    const write = (tx: Tx) => fixture.write(tx, nested);

    await store.transaction(async (tx) => {
      await assert.rejects(store.transaction(write), refusal);
      await assert.rejects(inbox.once(newId(), write), refusal);
      await fixture.write(tx, outer);
    });

    assert.deepEqual(await fixture.counts(nested, outer), [0, 1]);
  });

  test("a late step of a failed savepoint cannot commit by itself", async () => {
    const effect = newId();
    const failed = gate();

    await store.transaction(async (tx) => {
      let step = failed.opened;
      const work = () => {
        step = failed.opened.then(() => store.transaction((own) => fixture.write(own, effect)));
        return fail();
      };
      await assert.rejects(store.transaction(work, { tx }), /failed on request/);
      failed.open();
      await assert.rejects(step, refusal);
    });

    assert.deepEqual(await fixture.counts(effect), [0]);
  });

  test("independent jobs of a queue survive the handler that started the queue", async () => {
    const sale = newId();
    const sell = (tx: Tx) => fixture.write(tx, sale);
    const options = { independent: true };
    const thirdSale = gate();
    const drainQueue = async () => {
      for (let job = 1; job <= 10; job++) {
        await (job % 2 ? store.transaction(sell, options) : inbox.once(newId(), sell, options));
        if (job === 3) thirdSale.open();
      }
    };
    let drained: Promise<unknown> | undefined;

    const result = await fixture.delivery(() => {
      drained = Promise.allSettled([drainQueue().finally(thirdSale.open)]);
      return thirdSale.opened.then(fail);
    })();
    await drained;

    assert.equal(result.outcome, "failed");
    assert.deepEqual(await fixture.counts(sale), [10]);
  });

  test("an independent listener's failure does not undo the request", async () => {
    const effect = newId();
    const started = gate();
    const written = gate();
    const listen = () => {
      started.open();
      return written.opened.then(fail);
    };

    await store.transaction(async (tx) => {
      const listener = store.transaction(listen, { independent: true });
      await started.opened;
      await fixture.write(tx, effect);
      written.open();
      await assert.rejects(listener, /failed on request/);
    });

    assert.deepEqual(await fixture.counts(effect), [1]);
  });
}

function testRequests<Tx>(fixture: Fixture<Tx>, mode = "default"): void {
  const { library, store } = fixture;
  const inbox = new Inbox("node", store);
  const write = (effect: string) => (tx: Tx) => fixture.write(tx, effect);

  test(`with ${mode} joins, tx joins and independent does not, without a warning`, async () => {
    const joined = newId();
    const independent = newId();
    const work = async (tx: Tx) => {
      await store.transaction(write(joined), { tx });
      await inbox.once(newId(), write(joined), { tx });
      await store.transaction(write(independent), { independent: true });
      await inbox.once(newId(), write(independent), { independent: true });
    };
    const failing = (tx: Tx) => work(tx).then(fail);

    await assert.rejects(store.transaction(failing), /failed on request/);
    await assert.rejects(library.transaction(failing), /failed on request/);
    await store.transaction(work);

    assert.deepEqual(await fixture.counts(joined, independent), [2, 6]);
    assert.deepEqual(fixture.warnings, []);
  });

  test(`with ${mode} joins, a timer of a failed attempt gets its own transactions`, async () => {
    const tick = newId();
    const late = newId();
    const ended = gate();
    let timer: Promise<void> | undefined;
    const handle = fixture.delivery((tx) => {
      timer = ended.opened.then(async () => {
        await store.transaction(write(tick));
        await inbox.once(newId(), write(tick));
        await assert.rejects(store.transaction(write(late), { tx }), /transaction/);
      });
      return fail();
    });

    assert.equal((await handle()).outcome, "failed");
    ended.open();
    await timer;

    assert.deepEqual(await fixture.counts(tick, late), [2, 0]);
  });
}
