import assert from "node:assert/strict";
import { test } from "node:test";
import { assertEmitted, deliver, withRollback } from "consign-outbox/testing";
import { inbox, pay, pool, store } from "./shop.js";

const paid = { orderId: 900, userId: 900, amount: 100 };

await test("paying emits an event", () =>
  withRollback(store, async (tx) => {
    await pay(tx, paid);

    await assertEmitted(store, tx, "OrderPaid", paid);
  }));

await test("an order earns points once", () =>
  withRollback(store, async (tx) => {
    await tx.query("INSERT INTO account (user_id) VALUES (900)");

    assert.equal(await deliver(inbox, tx, "OrderPaid", paid), "applied");
    const { rows } = await tx.query("SELECT points FROM account WHERE user_id = 900");
    assert.deepEqual(rows, [{ points: "100" }]);
  }));

await pool.end();
