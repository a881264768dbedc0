/** Throw this in a handler to roll back and dead-letter the message. Operators see the text. */
export class RejectError extends Error {
  override name = "RejectError";
}

/** The business key was applied before, with other content. */
export class ConflictError extends RejectError {
  override name = "ConflictError";

  constructor() {
    super("conflict: the business key was already applied with other content");
  }
}

/** A failed attempt committed the marker, and perhaps some of its effects. */
export class PartlyAppliedError extends RejectError {
  override name = "PartlyAppliedError";

  constructor(options?: ErrorOptions) {
    super(
      "partly applied: a failed attempt committed its marker; check the effects, and then either delete " +
        "the marker from consumed_operation and requeue the message, or discard the dead letter",
      options,
    );
  }
}

/** Throw this in a handler to roll back and get the message again later. `handle` does not count it. */
export class RetryLaterError extends Error {
  override name = "RetryLaterError";

  constructor(
    readonly delayMs: number,
    options?: ErrorOptions,
  ) {
    super(`the handler asked for a retry in ${delayMs} ms`, options);
    if (!Number.isFinite(delayMs) || delayMs < 0) {
      throw new RangeError(`the retry's delay is ${delayMs}, but must be 0 or more milliseconds`);
    }
  }
}

/**
 * The end of a delivery. `action` says what a broker loop must do with the message.
 *
 * - `applied`: the handler's transaction committed. With a `reason`, the inbox skipped an unknown type.
 * - `duplicate`, `conflict`: the business key was applied before, with the same or with other content.
 * - `rejected`: the message is invalid, is partly applied, or has failed too often.
 * - `failed`: the message may succeed later. After a lost COMMIT, it may have been applied. `handle` always
 *   sets `retryAfterMs`, the time to wait before the next attempt.
 *
 * The package puts no payload content into `reason`.
 */
export type Result =
  | { action: "ack"; outcome: "applied" | "duplicate"; reason?: string }
  | { action: "reject"; outcome: "conflict" | "rejected"; reason: string; error: unknown }
  | { action: "retry"; outcome: "failed"; reason: string; error: unknown; retryAfterMs?: number };
