package consign.outbox;

/** The failure of a task that has returned without {@code finish} after it saw the request to stop. */
public final class TaskStoppedException extends ExplainedException {
    private static final long serialVersionUID = 1L;

    TaskStoppedException(String reason, Throwable cause) {
        super(reason, cause);
    }
}
