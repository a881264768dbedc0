package compare;

import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.concurrent.locks.LockSupport;

/** Starts transactions on a schedule, each on the next free {@link Producer}. */
final class Load implements AutoCloseable {
    private final List<Producer> producers = new ArrayList<>();
    private final List<FutureTask<Void>> tasks = new ArrayList<>();
    private final AtomicInteger started = new AtomicInteger();
    private final AtomicInteger committed = new AtomicInteger();
    private final long[] dueNanos;
    private final AtomicLongArray commitNanos;
    private volatile boolean stopping;

    /** {@code dueNanos} has the time of each transaction after {@link #start}, in ascending order. */
    Load(Stage stage, int connections, long[] dueNanos) throws SQLException {
        this.dueNanos = dueNanos;
        commitNanos = new AtomicLongArray(dueNanos.length);
        for (int index = 0; index < connections; index++) {
            producers.add(new Producer(stage.database(), stage.contender()));
        }
    }

    /** Commits probes on all connections in turn, so that each has prepared its statements before the start. */
    void commitProbes(int count) throws SQLException {
        for (int index = 0; index < count; index++) {
            producers.get(index % producers.size()).commit(Events.PROBE + index);
        }
    }

    void start() {
        long startNanos = System.nanoTime();
        producers.forEach(producer -> tasks.add(new FutureTask<>(() -> produce(producer, startNanos), null)));
        tasks.forEach(task -> new Thread(task).start());
    }

    int committed() {
        return committed.get();
    }

    /** Returns when the producer sent the COMMIT. */
    long commitNanos(int number) {
        return commitNanos.get(number);
    }

    /** Ends the load early, and returns the number of transactions. */
    int stop() throws ExecutionException, InterruptedException {
        stopping = true;
        awaitEnd();
        return committed.get();
    }

    void awaitEnd() throws ExecutionException, InterruptedException {
        for (FutureTask<Void> task : tasks) {
            task.get();
        }
    }

    private void produce(Producer producer, long startNanos) {
        try {
            while (!stopping) {
                int number = started.getAndIncrement();
                if (number >= dueNanos.length) {
                    return;
                }
                LockSupport.parkNanos(startNanos + dueNanos[number] - System.nanoTime());
                commitNanos.set(number, producer.commit(number));
                committed.incrementAndGet();
            }
        } catch (SQLException error) {
            throw new IllegalStateException("a producer's transaction failed", error);
        }
    }

    @Override
    public void close() throws SQLException {
        for (Producer producer : producers) {
            producer.close();
        }
    }
}
