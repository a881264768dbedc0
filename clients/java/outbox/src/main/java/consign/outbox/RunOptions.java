package consign.outbox;

import java.sql.Connection;
import java.time.Duration;
import java.util.Objects;
import java.util.function.IntFunction;

/**
 * Limits the runs of a task or a handler. Start with {@link #defaults}. A task always has a limit. A handler has one
 * if it has attempts, a backoff or a give-up callback, and otherwise consign retries it.
 *
 * @param <T> the class of the payload
 */
public final class RunOptions<T> {
    private static final int DEFAULT_ATTEMPTS = 10;

    /** Records a failure, in a transaction of its own. After a crash, the error is an UnfinishedRunException. */
    @FunctionalInterface
    public interface Callback<T> {
        void handle(Connection connection, T payload, Exception error) throws Exception;
    }

    private final Integer attempts;
    final IntFunction<Duration> backoff;
    final Duration timeout;
    final Callback<? super T> onGiveUp;
    final Callback<? super T> onUnknownOutcome;

    private RunOptions(Integer attempts, IntFunction<Duration> backoff, Duration timeout, Callback<? super T> onGiveUp,
            Callback<? super T> onUnknownOutcome) {
        this.attempts = attempts;
        this.backoff = backoff;
        this.timeout = timeout;
        this.onGiveUp = onGiveUp;
        this.onUnknownOutcome = onUnknownOutcome;
    }

    /** Gives a task ten runs in about a day. */
    public static <T> RunOptions<T> defaults() {
        return new RunOptions<>(null, null, null, null, null);
    }

    /** Sets the number of runs after which the event becomes a dead letter. */
    public RunOptions<T> withAttempts(int attempts) {
        if (attempts < 1) {
            throw new IllegalArgumentException("attempts is " + attempts + ", but must be at least 1");
        }
        return new RunOptions<>(attempts, backoff, timeout, onGiveUp, onUnknownOutcome);
    }

    /** Takes a function from the number of failed runs to the delay before the next one. */
    public RunOptions<T> withBackoff(IntFunction<Duration> backoff) {
        return new RunOptions<>(attempts, Objects.requireNonNull(backoff), timeout, onGiveUp, onUnknownOutcome);
    }

    /** Sets how long one run may take. The default is the starter's. In an endpoint, a task then has no timeout. */
    public RunOptions<T> withTimeout(Duration timeout) {
        if (timeout.isNegative() || timeout.isZero()) {
            throw new IllegalArgumentException("timeout is " + timeout + ", but must be positive");
        }
        return new RunOptions<>(attempts, backoff, timeout, onGiveUp, onUnknownOutcome);
    }

    /** Sets the callback that follows a rejection, or a failure of the application's code in the last run. */
    public RunOptions<T> withOnGiveUp(Callback<? super T> callback) {
        return new RunOptions<>(attempts, backoff, timeout, Objects.requireNonNull(callback), onUnknownOutcome);
    }

    /** Sets the callback that follows a task's last run if that has crashed, was stopped, or has failed in finish. */
    public RunOptions<T> withOnUnknownOutcome(Callback<? super T> callback) {
        return new RunOptions<>(attempts, backoff, timeout, onGiveUp, Objects.requireNonNull(callback));
    }

    int attempts() {
        return Objects.requireNonNullElse(attempts, DEFAULT_ATTEMPTS);
    }

    boolean limitsHandler() {
        return attempts != null || backoff != null || onGiveUp != null;
    }
}
