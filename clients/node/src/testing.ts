// Test helpers. They need consign's tables in a test database, but no broker and no consign process.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import type { Inbox } from "./inbox.js";
import type { Store } from "./store.js";

/** Runs a test in a transaction, and rolls it back. */
export async function withRollback<Tx>(store: Store<Tx>, test: (tx: Tx) => Promise<unknown>): Promise<void> {
  const finished = new Error("the test has finished");
  try {
    await store.transaction(async (tx) => {
      await test(tx);
      throw finished;
    });
  } catch (error) {
    if (error !== finished) throw error;
  }
}

/**
 * Delivers a new message twice in the test's transaction, as a broker may, and returns the first outcome.
 * Throws the handler's error, or a `RejectError` for an invalid message or a conflict.
 */
export async function deliver<Tx>(
  inbox: Inbox<Tx>,
  tx: Tx,
  type: string,
  payload: unknown,
): Promise<"applied" | "duplicate"> {
  const message = { id: randomUUID(), type, body: Buffer.from(JSON.stringify(payload)) };
  const savepoint = <T>(work: (tx: Tx) => Promise<T>) => inbox.store.savepoint(tx, work);
  const first = await inbox.apply(inbox.prepare(message, false), savepoint);
  if (first.action !== "ack") throw first.error;
  const second = await inbox.apply(inbox.prepare(message, false), savepoint);
  assert.equal(second.outcome, "duplicate");
  return first.outcome;
}

/** Asserts that the outbox has exactly one event with this type, and this payload if given. Returns it. */
export async function assertEmitted<Tx>(
  store: Store<Tx>,
  tx: Tx,
  type: string,
  payload?: unknown,
): Promise<unknown> {
  // CONCAT returns text for every type of column, on both databases.
  const texts = await store.query(tx, "SELECT CONCAT(payload, '') FROM @outbox_event WHERE event_type = ?", [
    type,
  ]);
  const payloads = texts.map((text): unknown => JSON.parse(text || "null"));
  const expected: unknown = payload === undefined ? undefined : JSON.parse(JSON.stringify(payload));
  const matching = payloads.filter((each) => expected === undefined || isDeepStrictEqual(each, expected));
  assert(
    matching.length === 1,
    `expected one matching ${type} event, found ${matching.length} among [${texts.join()}]`,
  );
  return matching[0];
}
