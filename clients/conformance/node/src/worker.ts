// The worker program of clients/README.md, on pg or mysql2. With LIBRARY=prisma, it uses Prisma.
import { once } from "node:events";
import { appendFileSync, existsSync, writeFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import {
  type HandlerOptions,
  Inbox,
  type InboxOptions,
  type Logger,
  RejectError,
  RetryLaterError,
  type Store,
  type WorkerOptions,
} from "consign-outbox";
import { connectPrisma, onMysql2, onPg, onPrisma } from "./libraries.js";
import { dialect, type Library, url } from "./library.js";

interface Payload {
  before?: string[];
  started?: string;
  calls?: string;
  block?: number;
  stopped?: string;
  wait_for?: string;
  retry_until?: string;
  fail?: number;
  reject?: boolean;
  sql?: string[] | null;
  emit?: string;
  give_up_sql?: string[];
}

interface Settings extends Pick<HandlerOptions<Payload>, "key" | "fingerprint" | "attempts" | "timeoutMs"> {
  task?: boolean;
  backoffMs?: number[];
  onGiveUp?: boolean;
  onUnknownOutcome?: boolean;
}

type Step =
  { cancel: string } | { emit: string; payload: Payload; delay_seconds: number } | { sql: string } | { rollback: true };

class ProviderError extends Error {}

const PRISMAS_DEFAULT_TIMEOUT_MS = 5000;
const { NAME = "", SCHEMA, LIBRARY, LOG, TRANSACTIONS } = process.env;

function readJson<T>(variable: string, absent = "{}"): T {
  return JSON.parse(process.env[variable] ?? absent) as T;
}

/** Converts the suite's names and units, such as `timeout_seconds`, to those of the package. */
function convert<T>(options: object): T {
  const milliseconds = (value: unknown): unknown =>
    Array.isArray(value) ? value.map(milliseconds) : Number(value) * 1000;
  const entries = Object.entries(options).map(([name, value]: [string, unknown]) => [
    name.replace(/_seconds$/, "_ms").replace(/_(.)/g, (_, letter: string) => letter.toUpperCase()),
    name.endsWith("_seconds") ? milliseconds(value) : value,
  ]);
  return Object.fromEntries(entries) as T;
}

function classOf(error: unknown): string | null {
  return error instanceof Error ? error.constructor.name : null;
}

function log(level: string): Logger["warn"] {
  return (text, error) => {
    if (LOG) appendFileSync(LOG, `${JSON.stringify({ level, text, exception: classOf(error) })}\n`);
    console.warn(text, error ?? "");
  };
}

async function callProvider(payload: Payload, call: { attempt?: number }, stop?: () => AbortSignal): Promise<void> {
  if (payload.started) appendFileSync(payload.started, `${process.pid}\n`);
  if (payload.calls) appendFileSync(payload.calls, `${JSON.stringify(call)}\n`);
  if (payload.block && stop) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, payload.block * 1000);
    await setTimeout(100, undefined, { signal: stop() });
  }
  if (payload.stopped && stop) {
    if (!stop().aborted) await once(stop(), "abort");
    writeFileSync(payload.stopped, "");
  }
  while (payload.wait_for && !existsSync(payload.wait_for)) await setTimeout(20);

  if (payload.retry_until && !existsSync(payload.retry_until)) throw new RetryLaterError(1000);
  if ((call.attempt ?? 1) <= (payload.fail ?? 0)) throw new ProviderError("card 4242 was declined");
  if (payload.reject) throw new RejectError("rejected on request");
}

function register<Tx>(inbox: Inbox<Tx>, library: Library<Tx>, type: string, settings: Settings): void {
  const execute = async (tx: Tx, statements: string[]) => {
    for (const sql of statements) await library.execute(tx, sql);
  };
  const write = async (tx: Tx, { sql, emit }: Payload) => {
    await execute(tx, sql ?? []);
    if (emit) await inbox.store.emit(tx, { type: emit, payload: {} });
  };
  const giveUp = (callback: string) => (tx: Tx, { give_up_sql = [] }: Payload, error: unknown) =>
    execute(tx, give_up_sql.map((sql) => sql.replace("{callback}", callback).replace("{error}", String(classOf(error)))));

  const { task, backoffMs, onGiveUp, onUnknownOutcome, ...plain } = settings;
  const options: HandlerOptions<Payload, Tx> = {
    ...plain,
    backoffMs: backoffMs && ((failedRuns) => backoffMs[Math.min(failedRuns, backoffMs.length) - 1]),
    onGiveUp: onGiveUp ? giveUp("give up") : undefined,
  };

  if (task) {
    const taskOptions = { ...options, onUnknownOutcome: onUnknownOutcome ? giveUp("unknown") : undefined };
    inbox.task(type, taskOptions, async (payload, job) => {
      const { before } = payload;
      if (before) await inbox.store.transaction((tx) => execute(tx, before));
      const call = { attempt: job.attempt, idempotency_key: job.idempotencyKey };
      await callProvider(payload, call, () => job.signal);
      if (payload.sql) await job.finish((tx) => write(tx, payload));
    });
  } else {
    inbox.on(type, { ...options, optionalTransaction: true }, async (tx, payload, { attempt }) => {
      await callProvider(payload, { attempt });
      await write(tx, payload);
    });
  }
}

async function runTransactions<Tx>(library: Library<Tx>, store: Store<Tx>): Promise<never> {
  const rollback = new Error("rolled back on request");
  const results: boolean[] = [];
  for (const steps of readJson<Step[][]>("TRANSACTIONS")) {
    const call = store.transaction(async (tx) => {
      for (const step of steps) {
        if ("rollback" in step) throw rollback;
        if ("cancel" in step) results.push(await store.cancel(tx, step.cancel));
        else if ("sql" in step) await library.execute(tx, step.sql);
        else {
          const { emit: id, payload, delay_seconds } = step;
          await store.emit(tx, { type: "Job", id, payload, delayMs: delay_seconds * 1000 });
        }
      }
    });
    await call.catch((error: unknown) => {
      if (error !== rollback) throw error;
    });
  }
  console.log(JSON.stringify(results));
  process.exit(0);
}

function main<Tx>(library: Library<Tx>, databaseUrl?: string): Promise<never> {
  const store = library.store({ schema: SCHEMA || undefined, logger: { warn: log("warning"), error: log("error") } });
  if (TRANSACTIONS) return runTransactions(library, store);

  const inbox = new Inbox(NAME, store, convert<InboxOptions>(readJson("INBOX_OPTIONS")));
  const handlers = readJson<Record<string, object>>("HANDLERS", '{"Job": {}, "Other": {}}');
  for (const [type, settings] of Object.entries(handlers)) register(inbox, library, type, convert(settings));
  return inbox.main({ databaseUrl, ...convert<WorkerOptions>(readJson("WORKER_OPTIONS")) });
}

if (LIBRARY === "prisma") await main(onPrisma(await connectPrisma(PRISMAS_DEFAULT_TIMEOUT_MS)), url.split("?")[0]);
else if (dialect === "mysql") await main(await onMysql2());
else await main(onPg(await import("pg")));
