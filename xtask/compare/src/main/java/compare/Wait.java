package compare;

import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;

/** Polls for conditions, with a deadline. */
final class Wait {
    static final int LIMIT_SECONDS = 300;

    private Wait() {}

    static void until(String subject, Callable<Boolean> condition) throws Exception {
        until(subject, 10, condition);
    }

    static void until(String subject, int intervalMillis, Callable<Boolean> condition) throws Exception {
        if (!atMost(LIMIT_SECONDS, intervalMillis, condition)) {
            throw new IllegalStateException("waited " + LIMIT_SECONDS + " s in vain for " + subject);
        }
    }

    /** Returns false if the condition was still false at the deadline. */
    static boolean atMost(int seconds, int intervalMillis, Callable<Boolean> condition) throws Exception {
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(seconds);
        while (!condition.call()) {
            if (System.nanoTime() > deadline) {
                return false;
            }
            Thread.sleep(intervalMillis);
        }
        return true;
    }
}
