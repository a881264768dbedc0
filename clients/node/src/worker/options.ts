import { usageError } from "./error.js";

const IDLE_TIMEOUT_MS_MAX = 86_000_000;

export interface WorkerOptions {
  /** How many handlers run at once, 1 to 1000. The pool needs one connection more. Default: 8. */
  concurrency?: number;
  /** False gives up the order. By default, an event waits for the previous event of its aggregate. */
  ordered?: boolean;
  /** How long a handler or a task may run, unless it has its own `timeoutMs`. Default: 15 s, and 5 minutes for a task. */
  timeoutMs?: number;
  /** Deletes delivered events after this many days, at least 7. By default, all events are kept. */
  retentionDays?: number;
  /** Takes only the events of these types, and leaves the others to other workers. */
  onlyTypes?: readonly string[];
  /** Leaves the events of these types to other workers. */
  exceptTypes?: readonly string[];
  /** The limit of consign's own database connections, which come in addition to the pool's. Default: 4. */
  ownConnections?: number;
  /** Serves GET /health on all addresses, without a token. It answers 503 if every slot is past its timeout. */
  healthPort?: number;
  /** For tests: the first failed attempt stops the worker, and `runWorker` rejects with its error. */
  raiseErrors?: boolean;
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

/** Checks what `consign worker-config` cannot check. */
export function checkOptions(options: WorkerOptions, hasHandler: (type: string) => boolean): void {
  const { untilIdle, healthPort } = options;
  if (untilIdle && untilIdle !== true) {
    checkInteger("untilIdle.timeoutMs", Number(untilIdle.timeoutMs), 1000, IDLE_TIMEOUT_MS_MAX);
  }
  checkInteger("healthPort", healthPort, 1, 65_535);

  for (const name of ["onlyTypes", "exceptTypes"] as const) {
    const types = options[name] ?? [];
    if (typeof types === "string") throw usageError(`${name} must be a list, such as ["${String(types)}"]`);
    const unknown = types.find((type) => !hasHandler(type));
    if (unknown === undefined) continue;
    throw usageError(`${name} has the event type "${unknown}", but the inbox has no handler or task for that type`);
  }
}

/** An operator's command is about all events, and not only about those that this worker would take. */
export function forAllTypes(options: WorkerOptions): WorkerOptions {
  return { ...options, onlyTypes: undefined, exceptTypes: undefined };
}

export function takesType({ onlyTypes, exceptTypes }: WorkerOptions, type: string): boolean {
  return (onlyTypes?.includes(type) ?? true) && !exceptTypes?.includes(type);
}

function checkInteger(name: string, value: number | undefined, min: number, max: number): void {
  if (value === undefined || (Number.isInteger(value) && value >= min && value <= max)) return;
  throw usageError(`${name} is ${value}, but must be an integer from ${min} to ${max}`);
}
