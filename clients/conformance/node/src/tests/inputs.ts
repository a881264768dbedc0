// Payloads, headers, request bodies, and objects of the wrong library.
import assert from "node:assert/strict";
import { createHmac, randomBytes } from "node:crypto";
import { once } from "node:events";
import { createRequire } from "node:module";
import type { AddressInfo } from "node:net";
import { mock } from "node:test";
import * as imported from "consign-outbox";
import { type Driver, expressHandler, Inbox, rawHandler, rawJson, Store } from "consign-outbox";
import { prismaStore } from "consign-outbox/prisma";
import { assertEmitted, withRollback } from "consign-outbox/testing";
import express from "express";
import { dialect, inTransaction, url } from "../library.js";
import { fail, type Fixture, newId, prefix, schema, test } from "./fixture.js";

const KEY = randomBytes(32);
const SECRET = `whsec_${KEY.toString("base64")}`;

export function testInputs<Tx>(fixture: Fixture<Tx>): void {
  const { store } = fixture;
  const stored = async (payload: unknown, type = newId()) => {
    let found: unknown;
    await withRollback(store, async (tx) => {
      await store.emit(tx, { type, payload, aggregateId: 1n, aggregateVersion: 2n });
      found = await assertEmitted(store, tx, type);
    });
    return found;
  };

  test("a payload may have a bigint, a Map, a Set, a Date and serialized JSON", async () => {
    const payload = [2n ** 63n, new Map([["a", 1]]), new Set([1]), new Date(0), rawJson(Buffer.from("[1]"))];

    assert.deepEqual(await stored(payload), [
      "9223372036854775808",
      { a: 1 },
      [1],
      "1970-01-01T00:00:00.000Z",
      [1],
    ]);
  });

  test("default ids rise although the clock stands still or steps back", async () => {
    // More than the counter of one millisecond can number.
    const events = Array.from({ length: 4200 }, () => ({ type: "Sold", payload: 1 }));
    const discarding = new Store<null>({ dialect, transaction: fail, isInTransaction: () => true, query: noRows });
    const start = Date.now();
    const ids: string[] = [];

    for (const time of [start, start - 60_000]) {
      const clock = mock.method(Date, "now", () => time);
      ids.push(...(await discarding.emitMany(null, events).finally(() => clock.mock.restore())));
    }

    assert.deepEqual(ids, [...new Set(ids)].sort());
    for (const id of ids) assert.match(id, /^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/);
  });

  test("the error for one of many events keeps its class, and its stack has the position too", async () => {
    const events = ["Sold", ""].map((type) => ({ type, payload: 1 }));

    const emitted = store.transaction((tx) => store.emitMany(tx, events));

    await assert.rejects(emitted, RangeError);
    await assert.rejects(emitted, { stack: /^RangeError: event 1 of the list: type has 0 characters/ });
  });

  test("a handler without options is refused at its registration", () => {
    const inbox = new Inbox("node", store) as unknown as { on(...values: unknown[]): unknown };

    assert.throws(() => inbox.on("Sold", () => Promise.resolve()), /write inbox\.on\("Sold", \{\}, handler\)/);
  });

  test("a handler gets an integer outside the safe range as a string", async () => {
    const cases: [string, unknown][] = [
      ["1541815603606036481", "1541815603606036481"],
      ["-9007199254740992", "-9007199254740992"],
      ["1541815603606036481.0", "1541815603606036481"],
      ["1.541815603606036481E+18", "1541815603606036481"],
      ["1e400", "1".padEnd(401, "0")],
      ["9007199254740991", Number.MAX_SAFE_INTEGER],
      ["6.02e23", 6.02e23],
      ["0.1541815603606036481", Number("0.1541815603606036481")],
      ['"id 1541815603606036481"', "id 1541815603606036481"],
    ];
    let seen: unknown;
    const inbox = new Inbox("node", store).on("Sold", { optionalTransaction: true }, (_, payload) =>
      Promise.resolve((seen = payload)),
    );

    for (const [json, userId] of cases) {
      await inbox.handle({ id: newId(), type: "Sold", body: Buffer.from(`{"userId": ${json}}`) });

      assert.deepEqual(seen, { userId });
    }
  });

  test("serialized JSON keeps its large integers, also inside another payload", async () => {
    const id = "1541815603606036481";

    assert.deepEqual([await stored(rawJson(id)), await stored([rawJson(id)])], [id, [id]]);
  });

  test("a payload that is encoded twice is reported once for its type", async () => {
    for (const payload of ['{"a":1}', Buffer.from("{}")]) {
      const type = newId();
      await stored(payload, type);
      await stored(payload, type);
      await stored("[plain text]");

      assert.equal(fixture.takeWarnings("rawJson").length, 1);
    }
  });

  test("a handler gets a broker's headers as text", async () => {
    let seen: unknown;
    const inbox = new Inbox("node", store).on("Sold", { optionalTransaction: true }, (_, __, message) =>
      Promise.resolve((seen = message.headers)),
    );
    const headers = { Tenant: Buffer.from("é"), count: 2, absent: undefined };

    await inbox.handle({ id: newId(), type: "Sold", body: Buffer.from("1"), headers });

    assert.deepEqual(seen, { tenant: "é", count: "2" });
  });

  test("once throws errors that a caller can tell apart", async () => {
    const [key, inbox] = [newId(), new Inbox("node", store)];
    await inbox.once(key, (tx) => fixture.write(tx, key), { values: { amount: 1 } });

    await assert.rejects(inbox.once(key, fail, { values: { amount: 2 } }), imported.ConflictError);
  });

  test("an endpoint takes the raw body that a parser has kept, and says when it is missing", async () => {
    const effect = newId();
    const inbox = new Inbox("node", store).on("Sold", {}, (tx) => fixture.write(tx, effect));
    const keep = express.json({ verify: (request, _, rawBody) => void Object.assign(request, { rawBody }) });
    const server = express()
      .post("/kept", keep, expressHandler(inbox, SECRET))
      .post("/lost", express.json(), expressHandler(inbox, SECRET))
      .listen(0, "127.0.0.1");
    await once(server, "listening");
    const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const post = (path: string) =>
      fetch(origin + path, { method: "POST", headers: sign("{ }"), body: "{ }" });
    const receive = rawHandler(inbox, SECRET);

    assert.equal((await post("/kept")).status, 204);
    assert.match(await (await post("/lost")).text(), /rawBody/);
    assert.equal((await receive(sign("{ }"), Buffer.from("{ }"))).status, 204);
    assert.equal((await receive(sign("{ }"), Buffer.from("{}"))).status, 401);
    assert.match((await receive(sign("{ }"), undefined)).body, /rawBody/);
    assert.deepEqual(await fixture.counts(effect), [2]);
    server.close();
  });

  test("require and import load the same classes", () => {
    assert.equal(
      (createRequire(import.meta.url)("consign-outbox") as typeof imported).RejectError,
      imported.RejectError,
    );
  });

  test("an object of another library and another database are refused by name", async () => {
    const emit = (tx: unknown) => store.emit(tx as Tx, { type: "Sold", payload: 1 });
    const prisma = { $transaction: fail, $executeRawUnsafe: fail };

    await assert.rejects(emit({ sequelize: {} }), /belongs to Sequelize.*Driver/);
    await assert.rejects(emit(undefined), /no such object \(undefined\)/);
    assert.throws(() => prismaStore(prisma, { dialect: "sqlite" as "mysql" }), /"sqlite" is not supported/);
    if (process.argv[2] === "prisma") return;
    await assert.rejects(emit(prisma), /belongs to Prisma; use prismaStore/);
  });

  if (["pg", "mysql2"].includes(process.argv[2] ?? "")) {
    test("a driver with only the required members applies a message once", async () => {
      const query = await connect();
      const driver: Driver<typeof query> = {
        dialect,
        transaction(work) {
          return inTransaction(query, () => work(query));
        },
        isInTransaction: () => true,
        query: (tx, sql, values) => tx(sql, values),
      };
      const minimal = new Store(driver, { schema });
      const [key, inbox] = [newId(), new Inbox("node", minimal)];
      const call = (amount: number) => inbox.once(key, () => Promise.resolve(), { values: { amount } });

      assert.deepEqual([await call(1), await call(1)], [true, false]);
      await assert.rejects(call(2), imported.ConflictError);
      assert.throws(() => new Inbox("node", minimal, { isolation: "serializable" }), /isolation level/);

      let runs = 0;
      inbox.on("Sold", {}, () => Promise.resolve(runs++));
      const headers = sign("{}");
      const push = async () => (await rawHandler(inbox, SECRET)(headers, Buffer.from("{}"))).status;
      assert.deepEqual([await push(), await push(), runs], [204, 204, 1]);
      const provisional = `business_key = '${key}' AND fingerprint LIKE 'partial:%'`;
      assert.deepEqual(await query(`SELECT 1 FROM ${prefix}consumed_operation WHERE ${provisional}`), []);

      const restart = (tx: typeof query) => tx("ROLLBACK AND CHAIN");
      await assert.rejects(inbox.once(newId(), restart), { message: /^the transaction ended inside the handler/ });
    });
  }
}

/** Returns a function that runs a statement on a new connection. */
async function connect(): Promise<(sql: string, values?: unknown[]) => Promise<Record<string, unknown>[]>> {
  if (dialect === "mysql") {
    const connection = await (await import("mysql2/promise")).createConnection(url);
    return async (sql, values) => {
      const [rows] = await connection.query(sql, values);
      return Array.isArray(rows) ? (rows as []) : [];
    };
  }
  const client = new (await import("pg")).Client(url);
  await client.connect();
  return async (sql, values) => (await client.query<Record<string, unknown>>(sql, values)).rows;
}

function noRows(): Promise<[]> {
  return Promise.resolve([]);
}

function sign(body: string): Record<string, string> {
  const [id, timestamp] = [newId(), String(Math.floor(Date.now() / 1000))];
  const signature = (content: string) => `v1,${createHmac("sha256", KEY).update(content).digest("base64")}`;
  return {
    "Content-Type": "application/json",
    "Consign-Event-Type": "Sold",
    "Webhook-Id": id,
    "Webhook-Timestamp": timestamp,
    "Webhook-Signature": signature(`${id}.${timestamp}.${body}`),
    "Consign-Signature": signature(`consign\n${id}\n${timestamp}\nSold\n`),
  };
}
