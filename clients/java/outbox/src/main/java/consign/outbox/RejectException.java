package consign.outbox;

/** Throw this in a handler to roll back and dead-letter the message. Operators see the reason. */
public class RejectException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    public RejectException(String reason) {
        super(reason);
    }

    public RejectException(String reason, Throwable cause) {
        super(reason, cause);
    }
}
