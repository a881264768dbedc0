package consign.outbox;

import java.sql.Connection;
import java.sql.SQLException;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * Stores why {@code once} has failed, for {@code consign trace}. The failed transaction rolls back and may still hold
 * its connection, so another thread writes. A failure may get lost, because nothing depends on it.
 */
final class ListenerFailures {
    /** The most rows of an inbox. A failure replaces the earlier one in its slot. */
    private static final int SLOTS = 1000;
    /** A listener may retry without a pause, and must not take more of the database than this each second. */
    private static final int WRITES_MAX = 100;
    private static final String INSERT =
        "INSERT INTO @consign_process (subject, holder, facts, held_until) VALUES (?, '', ?, ";
    private static final Map<Dialect, String> UPSERTS = Map.of(
        Dialect.POSTGRES, INSERT + "now() + INTERVAL '7 days') ON CONFLICT (subject) "
            + "DO UPDATE SET facts = EXCLUDED.facts, held_until = EXCLUDED.held_until",
        Dialect.MYSQL, INSERT + "UTC_TIMESTAMP(6) + INTERVAL 7 DAY) "
            + "ON DUPLICATE KEY UPDATE facts = VALUES(facts), held_until = VALUES(held_until)");
    private static final Executor IN_A_SECOND = CompletableFuture.delayedExecutor(1, TimeUnit.SECONDS, task -> {
        var thread = new Thread(task, "consign-failures");
        thread.setDaemon(true);
        thread.start();
    });

    private record Failure(String databaseUrl, String facts) {}

    private final String inbox;
    private final Store store;
    private final boolean storesMessages;
    private final Warnings warnings = new Warnings(Inbox.class);
    private final Map<Integer, Failure> unwritten = new ConcurrentHashMap<>();
    private final AtomicBoolean isScheduled = new AtomicBoolean();

    ListenerFailures(String inbox, Store store, boolean storesMessages) {
        this.inbox = inbox;
        this.store = store;
        this.storesMessages = storesMessages;
    }

    /** Runs no statement on the connection, and never throws, because the listener must get its own error. */
    void record(Connection connection, Markers.Marker marker, Exception error) {
        try {
            String what = "the listener failed at " + Instant.now().truncatedTo(ChronoUnit.SECONDS);
            var facts = Map.of("inbox", inbox, "key", marker.key(), "event_id", Objects.toString(marker.eventId(), ""),
                "reason", Reasons.describe(what, error, storesMessages));
            var failure = new Failure(connection.getMetaData().getURL(), "failure " + Json.canonical(facts));
            unwritten.put(Math.floorMod(marker.key().hashCode(), SLOTS), failure);
            schedule();
        } catch (SQLException | RuntimeException own) {
            warnings.warn("consumer %s: cannot describe a listener's failure for `consign trace` (%s)", inbox,
                Reasons.kind(own));
        }
    }

    private void schedule() {
        if (!unwritten.isEmpty() && isScheduled.compareAndSet(false, true)) {
            IN_A_SECOND.execute(this::writeSome);
        }
    }

    private void writeSome() {
        try {
            for (int slot : unwritten.keySet().stream().limit(WRITES_MAX).toList()) {
                write(slot, unwritten.remove(slot));
            }
        } catch (Exception error) {
            unwritten.clear();
            warnings.warn("consumer %s: cannot store a listener's failure for `consign trace` (%s): check that the "
                + "account may write the table %s", inbox, Reasons.kind(error), store.qualify("@consign_process"));
        } finally {
            isScheduled.set(false);
            schedule();
        }
    }

    private void write(int slot, Failure failure) throws Exception {
        store.inTransaction(connection -> {
            String upsert = UPSERTS.get(Dialect.of(connection));
            // A routing DataSource may give this thread the database of another tenant.
            if (upsert != null && Objects.equals(connection.getMetaData().getURL(), failure.databaseUrl())) {
                store.update(connection, upsert, "failure " + inbox + " " + slot, failure.facts());
            }
            return null;
        });
    }
}
