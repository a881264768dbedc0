// The protocol of clients/README.md.
import { AsyncLocalStorage } from "node:async_hooks";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { context, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import {
  expressHandler,
  fetchHandler,
  Inbox,
  type Isolation,
  type Message,
  type OutboxEvent,
  rawJson,
  RejectError,
  RetryLaterError,
} from "consign-outbox";
import { assertEmitted, deliver, withRollback } from "consign-outbox/testing";
import express from "express";
import { EXISTING_ACCOUNT, type Library } from "./library.js";

const { NAME = "", SECRET = "", SCHEMA } = process.env;
const SPAN = { traceId: "0af7651916cd43dd8448eb211c80319c", spanId: "b7ad6b7169203331", traceFlags: 1 };

/** Starts HTTP adapters, and returns the port of each. */
export type Listen = <Tx>(inbox: Inbox<Tx>, secret: string) => Promise<Record<string, number>>;

interface Order {
  undo?: string;
  sql?: string[];
  ignore?: string;
  emit?: string;
  record?: string;
  then?: string;
}

type Command =
  | {
      command: "create";
      name: string;
      schema: string;
      secret: string;
      attempts_max?: number;
      retry_delay_ms?: number;
      retry_delay_max_ms?: number;
      skip_unknown_types?: boolean;
      isolation?: Isolation;
      around?: boolean;
    }
  | {
      command: "register";
      type: string;
      key: string;
      fingerprint: string[] | null;
      bind: Record<string, string>;
      shared_key?: boolean;
      optional_fingerprint?: boolean;
    }
  | { command: "handle"; id: string | null; type: string | null; body: string; headers?: object }
  | {
      command: "once";
      key: string;
      id?: string;
      values?: object;
      payload: Order;
      join: boolean;
      after: string[];
    }
  | { command: "batch"; calls: { key: string; payload: Order }[] }
  | { command: "test"; steps: { deliver?: string; emitted: string; payload?: unknown }[] }
  | { command: "warnings" }
  | {
      command: "emit";
      sql: string;
      end: string;
      traced?: boolean;
      type: string;
      payload: unknown;
      payload_json?: string;
      id?: string;
      aggregate_type?: string;
      aggregate_id?: string | null;
      aggregate_version?: number;
      headers?: Record<string, string>;
      delay_ms?: number;
      routing_key?: string;
      business_key?: string;
      events?: Of<"emit">[];
    };
type Of<Name> = Extract<Command, { command: Name }>;

function eventOf(request: Of<"emit">): OutboxEvent {
  return {
    ...request,
    payload: request.payload_json === undefined ? request.payload : rawJson(request.payload_json),
    aggregateType: request.aggregate_type,
    aggregateId: request.aggregate_id,
    aggregateVersion: request.aggregate_version,
    delayMs: request.delay_ms,
    routingKey: request.routing_key,
    businessKey: request.business_key,
  };
}

function parse(payload: unknown): Order {
  if (!Array.isArray((payload as Order).sql ?? [])) throw new TypeError("sql is not a list");
  return payload as Order;
}

const selectedTenant = new AsyncLocalStorage<string>();

async function around({ headers: { hook } }: Required<Message>, attempt: () => Promise<void>): Promise<void> {
  if (hook === "reject") throw new RejectError("no tenant");
  if (hook === "retry_later") throw new RetryLaterError(7000);
  if (hook !== "return") await selectedTenant.run(hook, attempt);
}

export async function serve<Tx>(library: Library<Tx>, listen: Listen = listenWithExpress): Promise<void> {
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  const warnings: string[] = [];
  const logger = {
    warn(message: string, error?: unknown) {
      warnings.push(message);
      console.warn(message, error ?? "");
    },
  };
  let inbox = new Inbox(NAME, library.store({ schema: SCHEMA || undefined, logger }), {
    skipUnknownTypes: "SKIP_UNKNOWN_TYPES" in process.env,
  });

  function execute(tx: Tx, sql: string): Promise<unknown> {
    return (sql === EXISTING_ACCOUNT && library.createAccount?.(tx, 1)) || library.execute(tx, sql);
  }

  async function undo(tx: Tx, sql: string) {
    const undone = new Error("undone on request");
    const work = (nested: Tx) => execute(nested, sql).then(() => Promise.reject(undone));
    await (library.nest?.(tx, work) ?? inbox.store.transaction(work, { tx })).catch((error: unknown) => {
      if (error !== undone) throw error;
    });
  }

  async function handler(tx: Tx, order: Order, message?: Message) {
    if (order.undo) await undo(tx, order.undo);
    for (const statement of order.sql ?? []) await execute(tx, statement);
    if (order.ignore) await execute(tx, order.ignore).catch(() => {});
    if (order.emit) await inbox.store.emit(tx, { type: order.emit, payload: { a: "é", b: [2] } });
    if (order.record) {
      const values: Record<string, unknown> = { ...message, ...message?.headers };
      values.tenant ??= selectedTenant.getStore();
      await execute(
        tx,
        order.record.replace(/\{(id|type|tenant)\}/g, (_, name: string) => String(values[name])),
      );
    }
    if (order.then === "commit") await (library.commit?.(tx) ?? execute(tx, "COMMIT"));
    if (order.then === "fail" || order.then === "commit") throw new TypeError("failed on request");
    if (order.then === "fail_otherwise") throw new RangeError("failed otherwise on request");
    if (order.then === "reject") throw new RejectError("no account");
    if (order.then === "retry_later") throw new RetryLaterError(7000);
    if (order.then === "exit") process.exit(9);
  }

  function create(request: Of<"create">): void {
    const created = new Inbox(request.name, library.store({ schema: request.schema || undefined, logger }), {
      attemptsMax: request.attempts_max,
      retryDelayMs: request.retry_delay_ms,
      retryDelayMaxMs: request.retry_delay_max_ms,
      skipUnknownTypes: request.skip_unknown_types,
      isolation: request.isolation,
      around: request.around ? around : undefined,
    });
    fetchHandler(created, request.secret);
    inbox = created;
  }

  function emit(request: Of<"emit">): Promise<unknown> {
    const produce = async (tx: Tx) => {
      await execute(tx, request.sql);
      const id = await (request.events
        ? inbox.store.emitMany(tx, request.events.map(eventOf))
        : inbox.store.emit(tx, eventOf(request)));
      if (request.end === "rollback") throw new Error("rolled back on request");
      return { id };
    };
    const active = request.traced ? trace.setSpanContext(context.active(), SPAN) : context.active();
    return context.with(active, () =>
      request.end === "autocommit" ? produce(library.autocommit) : inbox.store.transaction(produce),
    );
  }

  async function callOnce({ key, id, values, payload, join, after }: Of<"once">): Promise<unknown> {
    if (!join) return { ran: await inbox.once(key, (own) => handler(own, payload), { id, values }) };
    const call = async (tx: Tx) => ({
      ran: await inbox.once(key, (joined) => handler(joined, payload), { id, values, tx }),
    });
    let reply: unknown;
    await library.transaction(async (tx) => {
      reply = await call(tx).catch((error) => ({ error: String(error) }));
      for (const statement of after) await execute(tx, statement);
    });
    return reply;
  }

  async function batch({ calls }: Of<"batch">): Promise<unknown> {
    const results: string[] = [];
    // Drizzle wraps the database's error.
    const describe = (error: Error) => `${String(error)} ${String(error.cause)}`;
    try {
      await library.transaction(async (tx) => {
        for (const { key, payload } of calls) {
          const call = inbox.once(key, (joined) => handler(joined, payload), { tx });
          results.push(await call.then(String, describe));
        }
      });
      return { results, committed: true };
    } catch {
      return { results, committed: false };
    }
  }

  async function test({ steps }: Of<"test">): Promise<string[]> {
    const results: string[] = [];
    await withRollback(inbox.store, async (tx) => {
      for (const step of steps) {
        const result = step.deliver
          ? deliver(inbox, tx, step.deliver, step.payload)
          : assertEmitted(inbox.store, tx, step.emitted, step.payload).then(() => "passed");
        results.push(await result.catch((error) => `error: ${String(error)}`));
      }
    });
    return results;
  }

  async function answer(request: Command): Promise<unknown> {
    switch (request.command) {
      case "create":
        create(request);
        return {};
      case "register": {
        const { type, key, bind, shared_key: sharedKey, optional_fingerprint: optionalFingerprint } = request;
        const fingerprint = request.fingerprint ?? undefined;
        inbox.on(
          type,
          { key, bind, fingerprint, sharedKey, optionalFingerprint, schema: { parse } },
          handler,
        );
        return {};
      }
      case "handle": {
        const result = await inbox.handle({ ...request, body: Buffer.from(request.body, "base64") });
        const { action, outcome, reason } = result;
        return { action, outcome, reason, retry_after_ms: action === "retry" ? result.retryAfterMs : null };
      }
      case "once":
        return callOnce(request);
      case "batch":
        return batch(request);
      case "emit":
        return emit(request);
      case "test":
        return test(request);
      case "warnings":
        return { warnings: warnings.splice(0) };
    }
  }

  console.log(JSON.stringify(await listen(inbox, SECRET)));
  for await (const line of createInterface(process.stdin)) {
    const reply = await answer(JSON.parse(line) as Command).catch((error) => ({ error: String(error) }));
    console.log(JSON.stringify(reply));
  }
  process.exit(0);
}

async function listenWithExpress<Tx>(inbox: Inbox<Tx>, secret: string): Promise<Record<string, number>> {
  const viaFetch = fetchHandler(inbox, secret);
  const app = express();
  app.all("/express", expressHandler(inbox, secret));
  app.all("/fetch", async (incoming, outgoing) => {
    const { method, headers } = incoming;
    const body = Readable.toWeb(incoming) as ReadableStream;
    const init = { method, headers: headers as Record<string, string>, body, duplex: "half" as const };
    const response = await viaFetch(new Request("http://localhost/fetch", init));
    outgoing
      .status(response.status)
      .set(Object.fromEntries(response.headers))
      .send(await response.text());
  });
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  return { express: port, fetch: port };
}
