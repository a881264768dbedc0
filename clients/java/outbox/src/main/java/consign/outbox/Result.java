package consign.outbox;

import java.time.Duration;

/**
 * The end of a delivery.
 *
 * @param reason why the message was not applied; the package puts no payload content into it
 * @param error null if the action is {@link Action#ACK}
 * @param retryAfter how long to wait before the next attempt; null unless the action is {@link Action#RETRY}
 */
public record Result(Outcome outcome, String reason, Exception error, Duration retryAfter) {
    /** A failure gets the default delay. */
    public Result(Outcome outcome, String reason, Exception error) {
        this(outcome, reason, error, outcome == Outcome.FAILED ? InboxOptions.DEFAULT.retryDelay : null);
    }

    public enum Outcome {
        /** The handler's transaction committed, or the inbox skipped a type without a handler. */
        APPLIED,
        /** The business key was applied before, with the same content. */
        DUPLICATE,
        /** The business key was applied before, with other content. */
        CONFLICT,
        /** The message can never succeed. */
        REJECTED,
        /** The message may succeed later. After a lost COMMIT, it may have been applied. */
        FAILED
    }

    public enum Action { ACK, RETRY, REJECT }

    /** Returns what a broker loop must do with the message. */
    public Action action() {
        return switch (outcome) {
            case APPLIED, DUPLICATE -> Action.ACK;
            case CONFLICT, REJECTED -> Action.REJECT;
            case FAILED -> Action.RETRY;
        };
    }
}
