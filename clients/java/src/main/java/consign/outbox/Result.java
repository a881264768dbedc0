package consign.outbox;

/**
 * The end of a delivery.
 *
 * @param reason why the message was not applied; the package puts no payload content into it
 * @param error null if the action is {@link Action#ACK}
 */
public record Result(Outcome outcome, String reason, Exception error) {
    public enum Outcome {
        /** The handler's transaction committed. */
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
