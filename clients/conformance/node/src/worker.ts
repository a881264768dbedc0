// The worker that test_worker.py starts, on pg or mysql2.
import { appendFileSync, existsSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { type Handler, Inbox, RejectError, type WorkerOptions } from "consign-outbox";
import { onMysql2, onPg } from "./libraries.js";
import { dialect, type Library } from "./library.js";

interface Job {
  sql?: string[];
  started?: string;
  wait_for?: string;
  reject?: boolean;
}

/** Converts the suite's names and units, such as `timeout_seconds`, to those of the package. */
function readOptions(): WorkerOptions {
  const options = JSON.parse(process.env.WORKER_OPTIONS ?? "{}") as Record<string, unknown>;
  const entries = Object.entries(options).map(([name, value]) => [
    name.replace(/_seconds$/, "_ms").replace(/_(.)/g, (_, letter: string) => letter.toUpperCase()),
    name.endsWith("_seconds") ? Number(value) * 1000 : value,
  ]);
  return Object.fromEntries(entries) as WorkerOptions;
}

function main<Tx>(library: Library<Tx>): Promise<never> {
  const handle: Handler<Tx, Job> = async (tx, job) => {
    if (job.started) appendFileSync(job.started, `${process.pid}\n`);
    while (job.wait_for && !existsSync(job.wait_for)) await setTimeout(20);
    if (job.reject) throw new RejectError("rejected on request");
    for (const sql of job.sql ?? []) await library.execute(tx, sql);
  };
  const store = library.store({ schema: process.env.SCHEMA || undefined });
  const inbox = new Inbox(process.env.NAME ?? "", store);
  for (const type of ["Job", "Other"]) inbox.on(type, { optionalTransaction: true }, handle);
  return inbox.main(readOptions());
}

await (dialect === "mysql" ? main(await onMysql2()) : main(onPg(await import("pg"))));
