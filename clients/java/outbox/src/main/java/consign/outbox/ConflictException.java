package consign.outbox;

/** The business key was already applied with other content. A retry cannot succeed. */
public final class ConflictException extends RejectException {
    private static final long serialVersionUID = 1L;

    ConflictException() {
        super("the business key was already applied with other content");
    }
}
