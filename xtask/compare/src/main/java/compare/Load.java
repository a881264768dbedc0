package compare;

import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.concurrent.locks.LockSupport;

/**
 * Producers that start one transaction every millisecond. A transaction inserts an order and its event. For
 * Debezium it also deletes the event again, as Debezium's own outbox library does.
 */
final class Load {
    static final int PER_SECOND = 1000;
    private static final int CONNECTIONS = 16;

    private final Contender contender;
    private final EventIds ids;
    private final List<FutureTask<Void>> producers = new ArrayList<>();
    private final AtomicInteger started = new AtomicInteger();
    private final AtomicInteger committed = new AtomicInteger();
    private final AtomicLongArray commitNanos;
    private final long startNanos;
    private volatile boolean stopping;

    Load(Database database, Contender contender, int transactionsMax) throws SQLException {
        this.contender = contender;
        ids = database.ids;
        commitNanos = new AtomicLongArray(transactionsMax);
        for (int index = 0; index < CONNECTIONS; index++) {
            Connection connection = database.connect();
            producers.add(new FutureTask<>(() -> produce(connection), null));
        }
        startNanos = System.nanoTime();
        producers.forEach(producer -> new Thread(producer).start());
    }

    int committed() {
        return committed.get();
    }

    /** Returns when the producer sent the COMMIT. The event can arrive before the COMMIT returns. */
    long commitNanos(int number) {
        return commitNanos.get(number);
    }

    /** Ends the load, and returns the number of transactions. */
    int stop() throws ExecutionException, InterruptedException {
        stopping = true;
        for (FutureTask<Void> producer : producers) {
            producer.get();
        }
        return committed.get();
    }

    private void produce(Connection connection) {
        try (connection) {
            connection.setAutoCommit(false);
            PreparedStatement order = connection.prepareStatement("INSERT INTO orders VALUES (?, 7, 1999)");
            PreparedStatement event = contender == Contender.NO_OUTBOX
                    ? null
                    : connection.prepareStatement(contender.insert() + "VALUES (?, 'order', ?, 'OrderPaid', ?)");
            PreparedStatement delete = contender == Contender.DEBEZIUM
                    ? connection.prepareStatement("DELETE FROM " + contender.table() + " WHERE id = ?")
                    : null;
            while (!stopping) {
                int number = started.getAndIncrement();
                if (number >= commitNanos.length()) {
                    return;
                }
                LockSupport.parkNanos(startNanos + number * (1_000_000_000L / PER_SECOND) - System.nanoTime());
                String id = ids.next().toString();
                order.setLong(1, number);
                order.execute();
                execute(event, id, String.valueOf(number), Events.payload(number));
                execute(delete, id);
                commitNanos.set(number, System.nanoTime());
                connection.commit();
                committed.incrementAndGet();
            }
        } catch (SQLException error) {
            throw new IllegalStateException("a producer's transaction failed", error);
        }
    }

    private static void execute(PreparedStatement statement, String... values) throws SQLException {
        if (statement != null) {
            for (int index = 0; index < values.length; index++) {
                statement.setString(index + 1, values[index]);
            }
            statement.execute();
        }
    }
}
