// Test helpers. They need consign's tables in a test database, but no broker and no consign process.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { parseWithoutRounding } from "./identity.js";
import type { Inbox } from "./inbox.js";
import { encode } from "./json.js";
import type { Store } from "./store.js";

/** Runs a test in a transaction, and rolls it back. */
export function withRollback<Tx>(store: Store<Tx>, test: (tx: Tx) => Promise<unknown>): Promise<void> {
  return store.tryOut(store.begin(), test);
}

/**
 * Delivers a new message twice in the test's transaction, as a broker may, and returns the first outcome.
 * Throws the handler's error, the error that COMMIT would raise, or a `RejectError` for an invalid message or
 * a conflict.
 */
export async function deliver<Tx>(
  inbox: Inbox<Tx>,
  tx: Tx,
  type: string,
  payload: unknown,
  headers?: Readonly<Record<string, string>>,
): Promise<"applied" | "duplicate"> {
  const { store, markers } = inbox;
  const message = { id: randomUUID(), type, body: Buffer.from(encode(payload)), headers };
  const delivery = inbox.prepare(message, false);
  assert(delivery, `consumer "${inbox.name}" has no handler for "${type}", and would skip the message`);
  const begin = await store.join(tx);
  const work = async (inner: Tx) => {
    await delivery.work(inner);
    if (store.driver.dialect !== "postgres") return;
    // The rollback makes the constraints deferred again.
    await store.tryOut(begin, (each) => store.query(each, "SET CONSTRAINTS ALL IMMEDIATE"));
  };
  const hasRun = await markers.apply(delivery.marker, begin, true, work);
  assert(!(await markers.apply(delivery.marker, begin, true, work)), "the handler ran twice");
  return hasRun ? "applied" : "duplicate";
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
  const payloads = texts.map((text) => parseWithoutRounding(text || "null"));
  const expected = payload === undefined ? undefined : parseWithoutRounding(encode(payload));
  const matching = payloads.filter((each) => expected === undefined || isDeepStrictEqual(each, expected));
  assert(
    matching.length === 1,
    `expected one matching ${type} event, found ${matching.length} among [${texts.join()}]`,
  );
  return matching[0];
}
