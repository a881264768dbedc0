import { INVALID_USAGE, WorkerError } from "./error.js";

export const DEFAULT_CONCURRENCY = 8;
export const DEFAULT_TIMEOUT_MS = 15_000;
const CONCURRENCY_MAX = 1000;
// consign's longest lease is a day.
const TIMEOUT_MS_MAX = 86_000_000;
// consign keeps sent events at least for its replay horizon.
const RETENTION_DAYS_MIN = 7;
const RETENTION_DAYS_MAX = 36_500;

export interface WorkerOptions {
  /** How many handlers run at once, 1 to 1000. The pool needs one connection more. Default: 8. */
  concurrency?: number;
  /** False gives up the order. By default, an event waits for the previous event of its aggregate. */
  ordered?: boolean;
  /** How long a handler may run before its event is retried, or a shutdown ends it. Default: 15000. */
  timeoutMs?: number;
  /** Deletes delivered events after this many days, at least 7. By default, all events are kept. */
  retentionDays?: number;
  /** Runs `consign migrate` first, which creates the missing tables. */
  createTables?: boolean;
  /** Resolves when no event is due, and fails if that takes longer than `timeoutMs`. True is 30 seconds. */
  untilIdle?: boolean | { timeoutMs: number };
  /** Uses an outbox that another inbox or a relay has used. Set it only if that one is gone for good. */
  takeOver?: boolean;
  /** The URL with which consign connects. Default: derived from the pool, except with Prisma and Kysely. */
  databaseUrl?: string;
  /** The path of consign. Default: that of the package consign-outbox-cli, or else the one on the PATH. */
  binary?: string;
}

/** Checks the numbers here, because consign would name the keys of a config that the user has not written. */
export function checkOptions({ concurrency, timeoutMs, retentionDays, untilIdle }: WorkerOptions): void {
  checkInteger("concurrency", concurrency, 1, CONCURRENCY_MAX);
  checkInteger("timeoutMs", timeoutMs, 1000, TIMEOUT_MS_MAX);
  checkInteger("retentionDays", retentionDays, RETENTION_DAYS_MIN, RETENTION_DAYS_MAX);
  if (untilIdle && untilIdle !== true) {
    checkInteger("untilIdle.timeoutMs", Number(untilIdle.timeoutMs), 1000, TIMEOUT_MS_MAX);
  }
}

export function wholeSeconds(milliseconds: number): number {
  return Math.ceil(milliseconds / 1000);
}

function checkInteger(name: string, value: number | undefined, min: number, max: number): void {
  if (value === undefined || (Number.isInteger(value) && value >= min && value <= max)) return;
  throw new WorkerError(`${name} is ${value}, but must be an integer from ${min} to ${max}`, INVALID_USAGE);
}
