// Test helpers. They need consign's tables in a test database, but no broker and no consign process.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { textHeaders } from "./headers.js";
import { parseWithoutRounding } from "./identity.js";
import type { Inbox } from "./inbox.js";
import { encode } from "./json.js";
import type { Delivery } from "./registry.js";
import { type Begin, Scope, type Work } from "./scope.js";
import type { Store } from "./store.js";
import { idempotencyKeyOf, runTask } from "./task.js";

/** Runs a test in a transaction, and rolls it back. */
export function withRollback<Tx>(store: Store<Tx>, test: (tx: Tx) => Promise<unknown>): Promise<void> {
  return store.tryOut(store.beginUntimed(), test);
}

/**
 * Delivers a new message twice in the test's transaction, as a broker may, and returns the first outcome.
 * Throws the handler's error, the error that COMMIT would raise, or a `RejectError` for an invalid message or
 * a conflict. A task runs without a lease, and its `finish` and its other transactions join the test's.
 */
export async function deliver<Tx>(
  inbox: Inbox<Tx>,
  tx: Tx,
  type: string,
  payload: unknown,
  headers?: Readonly<Record<string, string>>,
): Promise<"applied" | "duplicate"> {
  const message = { id: randomUUID(), type, body: Buffer.from(encode(payload)), headers: textHeaders(headers ?? {}) };
  assert(!inbox.skips(message), `consumer "${inbox.name}" has no handler for "${type}", and would skip the message`);
  const delivery = inbox.registry.prepare(message);
  const begin = await inbox.store.join(tx);

  const hasRun = await deliverOnce(inbox, delivery, begin);
  assert(!(await deliverOnce(inbox, delivery, begin)), "the handler ran twice");
  return hasRun ? "applied" : "duplicate";
}

async function deliverOnce<Tx>(inbox: Inbox<Tx>, delivery: Delivery<Tx>, begin: Begin<Tx>): Promise<boolean> {
  const { store, markers } = inbox;
  const { marker, message, code } = delivery;
  const commit = (work: Work<Tx, unknown>) =>
    markers.apply(marker, begin, true, async (tx) => {
      await work(tx);
      if (store.driver.dialect !== "postgres") return;
      // The rollback makes the constraints deferred again.
      await store.tryOut(begin, (each) => store.query(each, "SET CONSTRAINTS ALL IMMEDIATE"));
    });
  if (code.kind === "handler") return commit((tx) => code.run(tx, 1));

  return begin(async (tx) => {
    if (await markers.exists(tx, marker)) return markers.confirm(marker, begin, true).then(() => false);
    const scope = Scope.current(store.driver);
    if (scope) scope.isJoinedByDefault = true;

    const idempotencyKey = idempotencyKeyOf(inbox.name, marker);
    const { signal } = new AbortController();
    const { outcome, late } = await runTask(code.run, { idempotencyKey, attempt: 1, signal, message, commit });
    if (late) throw late.error;
    return outcome === "applied";
  });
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
