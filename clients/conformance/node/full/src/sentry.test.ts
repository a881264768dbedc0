// The package finds Sentry's client without importing the SDK. @sentry/core keeps that client for each of the SDKs.
import assert from "node:assert/strict";
import { test } from "node:test";
import { createTransport, type Event, setCurrentClient } from "@sentry/core";
import { ServerRuntimeClient } from "@sentry/core/server";
import { Inbox } from "consign-outbox";
import { pgStore } from "consign-outbox/pg";
import pg from "pg";

await test("Sentry gets the error of a dead letter, with the event's type and id", async () => {
  const events: Event[] = [];
  const client = new ServerRuntimeClient({
    dsn: "http://key@127.0.0.1/1",
    integrations: [],
    stackParser: () => [],
    transport: (options) => createTransport(options, () => Promise.resolve({})),
    beforeSend: (event) => (events.push(event), null),
  });
  setCurrentClient(client);
  // An invalid payload is rejected without a connection.
  const inbox = new Inbox("node", pgStore(new pg.Pool(), { logger: { warn() {} } })).on("Sold", {}, async () => {});

  await inbox.handle({ id: "sale-1", type: "Sold", body: Buffer.from("{") });
  await client.flush();

  const tags = { "consign.consumer": "node", "consign.event_type": "Sold", "consign.event_id": "sale-1" };
  assert.deepEqual(events.map((event) => [event.exception?.values?.[0].type, event.tags]), [["RejectError", tags]]);
});
