package consign.outbox;

import java.sql.SQLException;
import java.time.Duration;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.stream.Stream;

/** Counts the failures of messages in memory, and decides when to reject one. It is thread-safe. */
final class Failures {
    private static final int ENTRIES_MAX = 1000;
    private static final int CAUSES_MAX = 16;

    /** A null delay means that the message must be rejected. */
    record Verdict(Duration retryAfter, boolean isShared) {}

    private record Attempts(int count, long nextNanos) {}

    /** Failures are the same if these parts are. The error's text often has the message's values. */
    private record Kind(String eventType, Class<?> rootCause, String databaseCode) {}

    private final InboxOptions options;
    private final Map<String, Attempts> attempts = new LinkedHashMap<>();
    /** Up to two keys that have failed in this way since the last applied message of the type. */
    private final Map<Kind, Set<String>> failedKeys = new LinkedHashMap<>();

    Failures(InboxOptions options) {
        this.options = options;
    }

    synchronized Verdict count(String eventType, String key, Exception error) {
        var rootCause = causes(error).reduce((outer, inner) -> inner).orElseThrow();
        var kind = new Kind(eventType, rootCause.getClass(), databaseCode(error));
        var keys = failedKeys.getOrDefault(kind, new HashSet<>());
        if (keys.size() < 2) {
            keys.add(key);
        }
        remember(failedKeys, kind, keys);

        long now = System.nanoTime();
        var before = attempts.getOrDefault(key, new Attempts(0, now));
        if (before.nextNanos() - now > 0) {
            return new Verdict(Duration.ofNanos(before.nextNanos() - now), false);
        }
        int count = Math.min(before.count(), options.attemptsMax - 1) + 1;
        boolean isAtLimit = count == options.attemptsMax;
        if (isAtLimit && keys.size() < 2) {
            return new Verdict(null, false);
        }
        var delay = delay(count);
        remember(attempts, key, new Attempts(count, now + delay.toNanos()));
        return new Verdict(delay, isAtLimit);
    }

    /** Forgets a message that was acknowledged or rejected. */
    synchronized void settle(String eventType, String key, boolean wasApplied) {
        attempts.remove(key);
        if (wasApplied) {
            failedKeys.keySet().removeIf(kind -> kind.eventType().equals(eventType));
        }
    }

    /** Returns the delay after this many counted failures. */
    Duration delay(int count) {
        double doubled = Math.scalb((double) options.retryDelay.toNanos(), count - 1);
        return Duration.ofNanos((long) Math.min(doubled, options.retryDelayMax.toNanos()));
    }

    /** Returns PostgreSQL's SQLSTATE or MySQL's error number, from the error or one of its causes, or "". */
    static String databaseCode(Throwable error) {
        return causes(error).filter(SQLException.class::isInstance).map(SQLException.class::cast)
            .map(cause -> cause.getErrorCode() > 0 ? String.valueOf(cause.getErrorCode()) : cause.getSQLState())
            .filter(Objects::nonNull).findFirst().orElse("");
    }

    static Stream<Throwable> causes(Throwable error) {
        return Stream.iterate(error, Objects::nonNull, Throwable::getCause).limit(CAUSES_MAX);
    }

    /** Evicts the entry that has gone longest without a failure. */
    private static <K, V> void remember(Map<K, V> entries, K key, V value) {
        entries.remove(key);
        entries.put(key, value);
        if (entries.size() > ENTRIES_MAX) {
            entries.remove(entries.keySet().iterator().next());
        }
    }
}
