/** Throw this in a handler to roll back and dead-letter the message. Operators see the text. */
export class RejectError extends Error {
  override name = "RejectError";
}

/**
 * The end of a delivery. `action` says what a broker loop must do with the message.
 *
 * - `applied`: the handler's transaction committed.
 * - `duplicate`, `conflict`: the business key was applied before, with the same or with other content.
 * - `rejected`: the message can never succeed.
 * - `failed`: the message may succeed later. After a lost COMMIT, it may have been applied.
 *
 * The package puts no payload content into `reason`.
 */
export type Result =
  | { action: "ack"; outcome: "applied" | "duplicate" }
  | { action: "reject"; outcome: "conflict" | "rejected"; reason: string; error: unknown }
  | { action: "retry"; outcome: "failed"; reason: string; error: unknown };
