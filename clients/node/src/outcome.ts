// How a delivery has ended. The endpoint turns this into its response, and `handle` into a `Result`.
import { MarkerLockedError } from "./lock-wait.js";
import { ConflictError, type Result, type RetryLaterError } from "./result.js";

/**
 * The value of a failure's header Consign-Result.
 *
 * - `error`: consign's own rules decide about the retry and the dead letter.
 * - `retry`: a run of a type with a limit has failed. consign waits for the delay, and never gives the event up.
 * - `later`, `busy`, `unavailable`: consign counts no attempt.
 * - `rejected`, `given-up`: a dead letter. After `given-up`, the dead letter does not block its aggregate.
 */
export type Answer = "error" | "retry" | "later" | "busy" | "unavailable" | "rejected" | "given-up";

export interface Ack {
  answer: "ack";
  outcome: "applied" | "duplicate";
  /** Why the message was skipped. */
  reason?: string;
  /** What a task has thrown after its `finish` had committed. */
  late?: { error: unknown };
}

export interface Nack {
  answer: Answer;
  reason: string;
  error: unknown;
  delayMs?: number;
  /** Logged as an error, and not as a warning. Default: true for a dead letter. */
  isError?: boolean;
}

/** `key` is the business key, if the message has one. */
export type Outcome = (Ack | Nack) & { key?: string };

export function ack(hasRun: boolean): Ack {
  return { answer: "ack", outcome: hasRun ? "applied" : "duplicate" };
}

export function postpone(error: RetryLaterError): Nack {
  const answer = error instanceof MarkerLockedError ? "busy" : "later";
  return { answer, reason: error.message, error, delayMs: error.delayMs };
}

/** A request for a later retry is no failure. The object is needed because code can throw `undefined`. */
export function failureOf(outcome: Outcome): { error: unknown } | undefined {
  if (outcome.answer === "ack") return outcome.late;
  return outcome.answer === "later" || outcome.answer === "busy" ? undefined : outcome;
}

export function isDeadLetter({ answer }: Outcome): boolean {
  return answer === "rejected" || answer === "given-up";
}

export function toResult(outcome: Outcome, usualDelayMs: number): Result {
  if (outcome.answer === "ack") {
    return { action: "ack", outcome: outcome.outcome, ...(outcome.reason && { reason: outcome.reason }) };
  }

  const { reason, error, delayMs = usualDelayMs } = outcome;
  if (!isDeadLetter(outcome)) return { action: "retry", outcome: "failed", reason, error, retryAfterMs: delayMs };
  return { action: "reject", outcome: error instanceof ConflictError ? "conflict" : "rejected", reason, error };
}
