package consign.outbox;

import java.time.Duration;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import java.util.stream.Stream;

/**
 * Keeps stuck handlers from taking the whole connection pool. consign limits the handlers that run, but stops counting
 * one five minutes after its timeout. Only this process knows that such a handler is still running.
 */
final class RunningHandlers {
    final class Slot implements AutoCloseable {
        private final String type;
        private final long deadline;

        private Slot(String type, long deadline) {
            this.type = type;
            this.deadline = deadline;
        }

        @Override
        public void close() {
            synchronized (RunningHandlers.this) {
                running.remove(this);
                RunningHandlers.this.notifyAll();
            }
        }
    }

    private final int concurrency;
    private final Set<Slot> running = new HashSet<>();

    RunningHandlers(int concurrency) {
        this.concurrency = concurrency;
    }

    /** Returns null if the handler cannot start within its timeout. */
    synchronized Slot admit(String type, Duration timeout) {
        try {
            // Only a type without an overdue handler may exceed the concurrency.
            if (!await(timeout, () -> running.size() < concurrency || overdue().noneMatch(type::equals))) {
                return null;
            }
        } catch (InterruptedException error) {
            Thread.currentThread().interrupt();
            return null;
        }
        var slot = new Slot(type, System.nanoTime() + timeout.toNanos());
        running.add(slot);
        return slot;
    }

    synchronized boolean isStuck() {
        return overdue().count() >= concurrency;
    }

    synchronized boolean awaitIdle(Duration limit) throws InterruptedException {
        return await(limit, running::isEmpty);
    }

    private Stream<String> overdue() {
        long now = System.nanoTime();
        return running.stream().filter(slot -> now - slot.deadline >= 0).map(slot -> slot.type);
    }

    private boolean await(Duration limit, BooleanSupplier condition) throws InterruptedException {
        long end = System.nanoTime() + limit.toNanos();
        while (!condition.getAsBoolean()) {
            long left = end - System.nanoTime();
            if (left <= 0) {
                return false;
            }
            TimeUnit.NANOSECONDS.timedWait(this, left);
        }
        return true;
    }
}
