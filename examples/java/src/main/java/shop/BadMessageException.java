package shop;

/** A message that no retry can apply. */
final class BadMessageException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    BadMessageException(String reason) {
        super(reason);
    }
}
