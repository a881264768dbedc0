package consign.outbox;

/** A failed attempt committed its marker, and perhaps some of its changes. An operator must check them. */
public final class PartlyAppliedException extends RejectException {
    private static final long serialVersionUID = 1L;

    PartlyAppliedException(Throwable cause) {
        super("partly applied: a failed attempt committed its marker, and perhaps some of its changes. Check the "
            + "effects; then delete the marker from consumed_operation and requeue the message, or discard the dead "
            + "letter", cause);
    }
}
