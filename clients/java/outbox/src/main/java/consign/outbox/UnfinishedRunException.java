package consign.outbox;

/** A callback gets this error if the process that gives up has not seen the last run's own error. */
public final class UnfinishedRunException extends ExplainedException {
    private static final long serialVersionUID = 1L;

    UnfinishedRunException(String reason) {
        super(reason, null);
    }
}
