// Decides what an error means for a message, unless the inbox counts the runs of its type.
import { createHash } from "node:crypto";
import { errorKind } from "./errors.js";
import type { Failures } from "./failures.js";
import { MarkerLockedError } from "./lock-wait.js";
import type { Marker, Markers } from "./markers.js";
import { isFirstOrLastPush, type Message, MESSAGE_ID_BYTES_MAX } from "./message.js";
import { isDeadLetter, type Nack, type Outcome, postpone } from "./outcome.js";
import type { Reasons } from "./reasons.js";
import { ConflictError, PartlyAppliedError, RejectError, RetryLaterError } from "./result.js";

export interface Attempt {
  message: Message;
  isPushed: boolean;
  /** An invalid message has none. */
  marker?: Marker;
}

export class Judge<Tx> {
  constructor(
    private readonly markers: Markers<Tx>,
    private readonly failures: Failures,
    private readonly reasons: Reasons,
  ) {}

  async afterError(attempt: Attempt, error: unknown): Promise<Nack> {
    const { marker } = attempt;
    const reject = (reason: string): Nack => ({ answer: "rejected", reason, error });
    const isRejection = error instanceof RejectError;
    if (error instanceof MarkerLockedError) return postpone(error);
    if (error instanceof ConflictError || error instanceof PartlyAppliedError) return reject(error.message);
    if (isRejection && !marker) return reject(error.message);

    const probe = await this.markers.probe(marker);
    if (probe === "provisional") return reject(new PartlyAppliedError().message);
    if (isRejection) return reject(error.message);
    if (error instanceof RetryLaterError) return postpone(error);
    if (probe === "unavailable") {
      const reason = `the database is failing (${errorKind(error)})`;
      return { ...uncounted(attempt, reason, error), answer: "unavailable" };
    }

    // consign counts the attempts of a pushed message. A final marker makes the next attempt a duplicate.
    const reason = this.reasons.describe(error);
    if (attempt.isPushed || probe === "final") return uncounted(attempt, reason, error);
    return this.#count(attempt, reason, error);
  }

  afterHookError(attempt: Attempt, error: unknown): Nack {
    if (error instanceof RejectError) return { answer: "rejected", reason: error.message, error };
    const reason = this.reasons.describe(error, "the around hook failed");
    return error instanceof RetryLaterError ? { ...postpone(error), reason } : uncounted(attempt, reason, error);
  }

  /** Forgets the failures of a message that will not return. */
  settle(attempt: Attempt, outcome: Outcome): void {
    if (outcome.answer === "ack") this.failures.settle(subject(attempt), outcome.outcome === "applied");
    else if (isDeadLetter(outcome)) this.failures.settle(subject(attempt), false);
  }

  #count(attempt: Attempt, reason: string, error: unknown): Nack {
    const verdict = this.failures.record({ ...subject(attempt), kind: errorKind(error) });
    switch (verdict.action) {
      case "retry":
        return { answer: "error", reason, error, delayMs: verdict.delayMs, isError: verdict.isFirst };
      case "shared": {
        const shared = `${reason}; the failure is shared with other messages, so it is retried`;
        return { answer: "error", reason: shared, error, delayMs: verdict.delayMs, isError: verdict.isFirst };
      }
      case "reject":
        return { answer: "rejected", reason: `${reason}; the message has failed ${verdict.count} times`, error };
    }
  }
}

function uncounted({ message, isPushed }: Attempt, reason: string, error: unknown): Nack {
  return { answer: "error", reason, error, isError: isPushed && isFirstOrLastPush(message) };
}

/** Identifies a message for the count of its failures. Without a handler, it has no business key. */
function subject({ message: { id, type, body }, marker }: Attempt): { type: string; key: string } {
  const digest = () => createHash("sha256").update(body ?? "").digest("hex");
  return { type: (type ?? "").slice(0, MESSAGE_ID_BYTES_MAX), key: marker?.key ?? (id || digest()) };
}
