package consign.outbox;

/** An error of this package whose message is the whole reason of a failure, and quotes no payload. */
class ExplainedException extends IllegalStateException {
    private static final long serialVersionUID = 1L;

    ExplainedException(String reason, Throwable cause) {
        super(reason, cause);
    }
}
