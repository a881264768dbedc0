package consign.outbox;

import java.time.Duration;

/** Throw this in a handler to roll back and get the message again later. The attempt is not counted. */
public class RetryLaterException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    private final Duration delay;

    public RetryLaterException(Duration delay) {
        this(delay, null);
    }

    public RetryLaterException(Duration delay, Throwable cause) {
        super("the handler asked for a later retry", cause);
        if (delay.isNegative()) {
            throw new IllegalArgumentException("the delay of a retry must not be negative");
        }
        this.delay = delay;
    }

    public Duration delay() {
        return delay;
    }
}
