// Jest loads modules itself, and gives them other globals than Node's own modules have.
import { randomUUID } from "node:crypto";
import { afterAll, expect, jest, test } from "@jest/globals";
import { Inbox, RejectError } from "consign-outbox";
import { pgStore } from "consign-outbox/pg";
import { assertEmitted, deliver, withRollback } from "consign-outbox/testing";
import { Pool } from "pg";

jest.setTimeout(120_000);
const pool = new Pool({ connectionString: process.env.DATABASE_URL });
const store = pgStore(pool, { schema: process.env.SCHEMA, logger: { warn() {} } });
const type = randomUUID();
const inbox = new Inbox("jest", store)
  .on("Sold", {}, (tx, payload) => store.transaction((nested) => store.emit(nested, { type, payload }), { tx }))
  .on("Refunded", {}, () => Promise.reject(new RejectError("no account")));

afterAll(() => pool.end());

test("the helpers deliver a message and find its event", () =>
  withRollback(store, async (tx) => {
    expect(await deliver(inbox, tx, "Sold", { ids: [1] })).toBe("applied");
    expect(await assertEmitted(store, tx, type, { ids: [1] })).toEqual({ ids: [1] });
  }));

test("a handler can reject a message", async () => {
  const result = await inbox.handle({ id: randomUUID(), type: "Refunded", body: Buffer.from("{}") });

  expect(result).toMatchObject({ action: "reject", reason: "no account" });
});
