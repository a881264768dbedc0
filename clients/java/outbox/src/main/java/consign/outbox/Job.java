package consign.outbox;

import consign.outbox.Inbox.JdbcTask;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Objects;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.ReentrantLock;

/** One run of a task. The task holds no transaction and no connection until it calls {@code finish}. */
public final class Job {
    /** Commits the work, which may be null, together with the marker. Returns false for a duplicate. */
    interface Commit {
        boolean run(JdbcTask<?> work) throws Exception;
    }

    /** {@code late} is what the task has thrown after its {@code finish} had committed, or null. */
    record End(boolean isApplied, Exception late) {}

    private final Store store;
    private final Message message;
    private final String idempotencyKey;
    private final Commit commit;
    private final CountDownLatch stop = new CountDownLatch(1);
    private final AtomicReference<TaskStoppedException> stopReason = new AtomicReference<>();
    private volatile boolean hasSeenStop;
    // Makes the end of the task wait for a finish() that another thread has begun.
    private final ReentrantLock lock = new ReentrantLock();
    private boolean hasEnded;
    private boolean hasBegunFinish;
    private boolean isApplied;
    private Throwable finishError;

    Job(Store store, Message message, String idempotencyKey, Commit commit) {
        this.store = store;
        this.message = message;
        this.idempotencyKey = idempotencyKey;
        this.commit = commit;
    }

    /** Returns a UUID that is the same in every run of this business key. Pass it to the provider that you call. */
    public String idempotencyKey() {
        return idempotencyKey;
    }

    /** Returns the number of this run, from 1. */
    public int attempt() {
        return Math.max(message.attempt(), 1);
    }

    public Message message() {
        return message;
    }

    /**
     * Returns true after the timeout, or when another run could begin. If the task then returns without
     * {@code finish}, the run has failed. The thread is never interrupted.
     */
    public boolean isStopRequested() {
        boolean isRequested = stopReason.get() != null;
        if (isRequested) {
            hasSeenStop = true;
        }
        return isRequested;
    }

    /** Sleeps until a stop is requested, but no longer than the limit. Returns {@link #isStopRequested}. */
    public boolean awaitStop(Duration limit) throws InterruptedException {
        stop.await(TimeUnit.NANOSECONDS.convert(limit), TimeUnit.NANOSECONDS);
        return isStopRequested();
    }

    /**
     * Commits the work together with the marker, in a transaction that {@code @Transactional} methods join. Call it
     * at most once. If the task returns without it, the marker commits alone.
     *
     * @return false, without running the work, if another run has finished first
     */
    public <E extends Exception> boolean finish(Inbox.Task<E> work) throws E {
        return Inbox.inSpringTransaction(store, work, this::finishOnce);
    }

    /** Like {@link #finish(Inbox.Task)}, for any store. */
    public <E extends Exception> boolean finish(JdbcTask<E> work) throws E, SQLException {
        try {
            return finishOnce(Objects.requireNonNull(work, "work"));
        } catch (Exception error) {
            throw Inbox.<E>rethrow(error);
        }
    }

    private boolean finishOnce(JdbcTask<?> work) throws Exception {
        lock.lock();
        try {
            if (hasEnded || hasBegunFinish) {
                throw new ExplainedException("job.finish() was called " + (hasEnded
                    ? "after the task had ended: wait for it" : "twice: put all writes into one call"), null);
            }
            hasBegunFinish = true;
            try {
                isApplied = commit.run(work);
                return isApplied;
            } catch (Exception | Error error) {
                finishError = error;
                throw error;
            }
        } finally {
            lock.unlock();
        }
    }

    /** Returns whether this is the first request. */
    boolean requestStop(TaskStoppedException reason) {
        boolean isFirst = stopReason.compareAndSet(null, reason);
        stop.countDown();
        return isFirst;
    }

    boolean hasSeenStop() {
        return hasSeenStop;
    }

    /** Throws if the run has failed. */
    <T> End run(Inbox.JobHandler<T> task, T payload) throws Exception {
        Exception thrown = null;
        try {
            task.run(payload, this);
        } catch (Exception error) {
            thrown = error;
        } finally {
            lock.lock();
            hasEnded = true;
            lock.unlock();
        }

        if (hasBegunFinish && finishError == null) {
            return new End(isApplied, thrown);
        } else if (thrown != null) {
            throw thrown;
        } else if (finishError != null) {
            throw finishError instanceof Exception error ? error : new IllegalStateException(finishError);
        } else if (hasSeenStop) {
            throw stopReason.get();
        }
        // A task that has not seen the request has done its whole work, so another run would only repeat it.
        return new End(commit.run(null), null);
    }

    /** Returns a version 8 UUID (RFC 9562, section 5.8), as clients/tasks/README.md defines it. */
    static String deriveIdempotencyKey(String inbox, String key, String fingerprint) {
        String digits = Json.sha256(String.join("\n", inbox, key, Objects.requireNonNullElse(fingerprint, "")));
        long high = Long.parseUnsignedLong(digits, 0, 16, 16) & ~0xf000L | 0x8000L;
        long low = Long.parseUnsignedLong(digits, 16, 32, 16) & ~(3L << 62) | 2L << 62;
        return new UUID(high, low).toString();
    }
}
