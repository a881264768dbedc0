// Runs a task once: first without a transaction, and then with the one that commits its marker.
import { createHash } from "node:crypto";
import type { Marker } from "./markers.js";
import { type DeliveredMessage, nameMessage } from "./message.js";
import { type Ack, ack } from "./outcome.js";
import { ExplainedError } from "./reasons.js";
import type { Work } from "./scope.js";

/** Calls other services. It holds no transaction and no connection until it calls `job.finish`. */
export type Task<Tx, Payload> = (payload: Payload, job: Job<Tx>) => Promise<unknown>;

/** One run of a task. */
export interface Job<Tx> {
  /** A UUID that is the same in every run for this business key. Pass it to the provider that you call. */
  readonly idempotencyKey: string;
  /** The number of this run, from 1. */
  readonly attempt: number;
  /**
   * Aborts with a `TaskStoppedError` at the timeout, or when another run could begin. If a task that uses the
   * signal then returns without `finish`, the run has failed.
   */
  readonly signal: AbortSignal;
  readonly message: DeliveredMessage;
  /**
   * Commits `work` together with the marker, after which the event is done. Resolves to false, without calling
   * `work`, if another run has finished first. Call it at most once. If the task returns without it, the marker
   * commits alone.
   */
  readonly finish: (work: (tx: Tx) => Promise<unknown>) => Promise<boolean>;
}

/** The reason of `job.signal`. */
export class TaskStoppedError extends ExplainedError {
  override name = "TaskStoppedError";
}

/** A task that has its payload. */
export type BoundTask<Tx> = (job: Job<Tx>) => Promise<unknown>;

export interface TaskRun<Tx> extends Pick<Job<Tx>, "idempotencyKey" | "attempt" | "signal" | "message"> {
  /** Runs the work in the marker's transaction, and returns false for a duplicate. */
  commit(work: Work<Tx, unknown>): Promise<boolean>;
  /** Called when a task ends that has used the signal, if that has aborted. */
  onStopped?(): void;
}

/** Throws if the run has failed. */
export async function runTask<Tx>(task: BoundTask<Tx>, run: TaskRun<Tx>): Promise<Ack> {
  const { idempotencyKey, attempt, signal, message } = run;
  let finished: Promise<boolean> | undefined;
  let hasEnded = false;
  let usesSignal = false;

  const finish = (work: Work<Tx, unknown>): Promise<boolean> => {
    if (hasEnded || finished) {
      const fault = hasEnded ? "after the task had ended: await it" : "twice: put all writes into one call";
      return Promise.reject(new Error(`job.finish() of ${nameMessage(message)} was called ${fault}`));
    }
    finished = run.commit(work);
    finished.catch(() => {}); // the error is thrown below, also if the task does not await it
    return finished;
  };

  const job: Job<Tx> = {
    idempotencyKey,
    attempt,
    message: { ...message, attempt },
    finish,
    get signal() {
      usesSignal = true;
      return signal;
    },
  };

  let late: Ack["late"];
  try {
    await task(job);
  } catch (error) {
    late = { error };
  }
  hasEnded = true;
  if (usesSignal && signal.aborted) run.onStopped?.();

  if (finished) {
    const hasRun = await finished.catch((error: unknown) => {
      throw late ? late.error : error;
    });
    return { ...ack(hasRun), late };
  }
  if (late) throw late.error;
  // A task that ignores the signal has done its whole work, however late, so another run would only repeat it.
  if (usesSignal) signal.throwIfAborted();
  return ack(await run.commit(async () => {}));
}

/** Returns a version 8 UUID (RFC 9562, section 5.8), as the Python package computes it. */
export function idempotencyKeyOf(consumer: string, { key, fingerprint }: Marker): string {
  const bytes = createHash("sha256").update([consumer, key, fingerprint ?? ""].join("\n")).digest();
  bytes.writeUInt8(0x80 | (bytes.readUInt8(6) & 0x0f), 6);
  bytes.writeUInt8(0x80 | (bytes.readUInt8(8) & 0x3f), 8);
  return bytes.toString("hex", 0, 16).replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}
