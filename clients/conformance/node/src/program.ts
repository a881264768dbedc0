// The conformance program for Node. Its argument is the library: pg, mysql2 or prisma.
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { context, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { type Driver, expressHandler, fetchHandler, Inbox, RejectError, Store } from "consign-outbox";
import { mysqlStore } from "consign-outbox/mysql2";
import { pgStore } from "consign-outbox/pg";
import { prismaStore } from "consign-outbox/prisma";
import { assertEmitted, deliver, withRollback } from "consign-outbox/testing";
import express from "express";

const { NAME = "", SECRET = "", DATABASE_URL: url = "", SCHEMA } = process.env;
const schema = SCHEMA || undefined;
const SPAN = { traceId: "0af7651916cd43dd8448eb211c80319c", spanId: "b7ad6b7169203331", traceFlags: 1 };
// This statement goes through Prisma's own API, whose errors differ from those of raw queries.
const EXISTING_ACCOUNT = "INSERT INTO account VALUES (1, 0)";

interface Order {
  sql?: string[];
  ignore?: string;
  emit?: string;
  then?: string;
}

type Command =
  | { command: "create"; name: string; schema: string; secret: string }
  | {
      command: "register";
      type: string;
      key: string;
      fingerprint: string[] | null;
      bind: Record<string, string>;
    }
  | { command: "handle"; id: string | null; type: string | null; body: string }
  | { command: "test"; steps: { deliver?: string; emitted: string; payload?: unknown }[] }
  | {
      command: "emit";
      sql: string;
      end: string;
      traced?: boolean;
      type: string;
      payload: unknown;
      id?: string;
      aggregate_type?: string;
      aggregate_id?: string;
      aggregate_version?: number;
      headers?: Record<string, string>;
    };

function parse(payload: unknown): Order {
  if (!Array.isArray((payload as Order).sql ?? [])) throw new TypeError("sql is not a list");
  return payload as Order;
}

/** `autocommit` has no open transaction. */
async function serve<Tx>(
  store: Store<Tx>,
  autocommit: Tx,
  execute: (tx: Tx, sql: string) => Promise<unknown>,
) {
  const inbox = new Inbox(NAME, store);

  async function handler(tx: Tx, order: Order) {
    for (const statement of order.sql ?? []) await execute(tx, statement);
    if (order.ignore) await execute(tx, order.ignore).catch(() => {});
    if (order.emit) await store.emit(tx, { type: order.emit, payload: { a: "é", b: [2] } });
    if (order.then === "reject") throw new RejectError("no account");
    if (order.then === "fail") throw new TypeError("failed on request");
  }

  async function answer(request: Command): Promise<unknown> {
    switch (request.command) {
      case "create":
        fetchHandler(new Inbox(request.name, new Store({} as Driver<Tx>, request)), request.secret);
        return {};
      case "register":
        inbox.on(
          request.type,
          { ...request, fingerprint: request.fingerprint ?? undefined, schema: { parse } },
          handler,
        );
        return {};
      case "handle":
        return {
          ...(await inbox.handle({ ...request, body: Buffer.from(request.body, "base64") })),
          error: undefined,
        };
      case "emit": {
        const {
          aggregate_type: aggregateType,
          aggregate_id: aggregateId,
          aggregate_version: aggregateVersion,
        } = request;
        const produce = async (tx: Tx) => {
          await execute(tx, request.sql);
          const id = await store.emit(tx, { ...request, aggregateType, aggregateId, aggregateVersion });
          if (request.end === "rollback") throw new Error("rolled back on request");
          return { id };
        };
        const active = request.traced ? trace.setSpanContext(context.active(), SPAN) : context.active();
        return context.with(active, () =>
          request.end === "autocommit" ? produce(autocommit) : store.transaction(produce),
        );
      }
      case "test": {
        const results: string[] = [];
        await withRollback(store, async (tx) => {
          for (const step of request.steps) {
            const result = step.deliver
              ? deliver(inbox, tx, step.deliver, step.payload)
              : assertEmitted(store, tx, step.emitted, step.payload).then(() => "passed");
            results.push(await result.catch((error) => `error: ${String(error)}`));
          }
        });
        return results;
      }
    }
  }

  const viaFetch = fetchHandler(inbox, SECRET);
  const app = express();
  app.all("/express", expressHandler(inbox, SECRET));
  app.all("/fetch", async (incoming, outgoing) => {
    const { method, headers } = incoming;
    const body = Readable.toWeb(incoming) as ReadableStream;
    const init = { method, headers: headers as Record<string, string>, body, duplex: "half" as const };
    const response = await viaFetch(new Request("http://localhost/fetch", init));
    outgoing.status(response.status).send(await response.text());
  });
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  console.log(JSON.stringify({ express: port, fetch: port }));
  for await (const line of createInterface(process.stdin)) {
    const reply = await answer(JSON.parse(line) as Command).catch((error) => ({ error: String(error) }));
    console.log(JSON.stringify(reply));
  }
  process.exit(0);
}

context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
const transactionOptions = { maxWait: 60_000, timeout: 60_000 };
if (process.argv[2] === "pg") {
  const { Client, Pool } = await import("pg");
  const pool = new Pool({ connectionString: url }).on("error", () => {});
  // The tests break the pool's connections, so this client connects only for its one use.
  const autocommit = new Client(url).on("error", () => {});
  await serve(pgStore(pool, { schema }), autocommit, async (client, sql) => {
    if (client === autocommit) await autocommit.connect();
    await client.query(sql);
  });
} else if (process.argv[2] === "mysql2") {
  const pool = (await import("mysql2/promise")).createPool(url);
  await serve(mysqlStore(pool, { schema }), pool, (connection, sql) => connection.query(sql));
} else if (url.startsWith("mysql:")) {
  const { PrismaMariaDb } = await import("@prisma/adapter-mariadb");
  const { PrismaClient } = await import("./generated/mysql/client.js");
  const prisma = new PrismaClient({ adapter: new PrismaMariaDb(url), transactionOptions });
  await serve(prismaStore(prisma, { dialect: "mysql", schema }), prisma, (tx, sql) =>
    sql === EXISTING_ACCOUNT ? tx.account.create({ data: { id: 1, points: 0 } }) : tx.$executeRawUnsafe(sql),
  );
} else {
  const { PrismaPg } = await import("@prisma/adapter-pg");
  const { PrismaClient } = await import("./generated/postgres/client.js");
  const prisma = new PrismaClient({ adapter: new PrismaPg(url), transactionOptions });
  await serve(prismaStore(prisma, { dialect: "postgres", schema }), prisma, (tx, sql) =>
    sql === EXISTING_ACCOUNT ? tx.account.create({ data: { id: 1, points: 0 } }) : tx.$executeRawUnsafe(sql),
  );
}
