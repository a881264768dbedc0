package consign.outbox;

import consign.outbox.Runs.Run;
import java.time.Duration;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/** Renews the lease of a task's run, and asks the task to stop at its timeout, or when another run could begin. */
final class Lease implements AutoCloseable {
    private static final long RENEWAL_NANOS = Runs.LEASE.toNanos() / 3;
    private static final long RETRY_NANOS = TimeUnit.SECONDS.toNanos(1);
    /** The task then has the rest of the lease to stop. */
    private static final long UNRENEWED_NANOS_MAX = 2 * RENEWAL_NANOS;
    private static final long TICK_MILLIS = 200;
    // A renewal can hang, so it must not run on the thread that notices that. Idle threads of both pools end.
    private static final ExecutorService RENEWALS = Executors.newCachedThreadPool(Lease::newThread);
    private static final ScheduledThreadPoolExecutor TICKS = new ScheduledThreadPoolExecutor(1, Lease::newThread);

    static {
        TICKS.setKeepAliveTime(1, TimeUnit.MINUTES);
        TICKS.allowCoreThreadTimeOut(true);
        TICKS.setRemoveOnCancelPolicy(true);
    }

    private final Run run;
    private final Job job;
    private final Duration timeout;
    private final Callable<Boolean> renewal;
    private final Consumer<TaskStoppedException> onDanger;
    private final long startedAt = System.nanoTime();
    private final Future<?> ticks;
    private long heldAt;
    private long nextRenewalAt;
    private boolean isRenewing;
    private boolean isLost;
    private boolean isClosed;
    private Exception lastError;

    /** The timeout may be null. The renewals go on after the request to stop, because the task may too. */
    Lease(Run run, Job job, Duration timeout, Callable<Boolean> renewal, Consumer<TaskStoppedException> onDanger) {
        this.run = run;
        this.job = job;
        this.timeout = timeout;
        this.renewal = renewal;
        this.onDanger = onDanger;
        heldAt = run.leasedAt;
        nextRenewalAt = heldAt + RENEWAL_NANOS;
        ticks = TICKS.scheduleWithFixedDelay(this::tick, TICK_MILLIS, TICK_MILLIS, TimeUnit.MILLISECONDS);
    }

    static boolean needsRenewal(Run run) {
        return System.nanoTime() - run.leasedAt >= RENEWAL_NANOS;
    }

    /** A renewal that is still running can do no harm, because it needs the run's token in the row. */
    @Override
    public synchronized void close() {
        isClosed = true;
        ticks.cancel(false);
    }

    private synchronized void tick() {
        long now = System.nanoTime();
        if (timeout != null && Duration.ofNanos(now - startedAt).compareTo(timeout) >= 0) {
            job.requestStop(
                new TaskStoppedException("the task has exceeded its timeout of " + timeout.toMillis() + " ms", null));
        }
        if (isClosed || isLost) {
            return;
        } else if (run.hasDeletedRows) {
            heldAt = now;
            return;
        }

        if (now - heldAt >= UNRENEWED_NANOS_MAX) {
            stop("the run could not renew its lease for 10 seconds");
        }
        if (!isRenewing && now - nextRenewalAt >= 0) {
            isRenewing = true;
            RENEWALS.execute(this::renew);
        }
    }

    private void renew() {
        try {
            recordRenewal(renewal.call());
        } catch (Exception error) {
            recordFailure(error);
        }
    }

    private synchronized void recordRenewal(boolean isHeld) {
        isRenewing = false;
        lastError = null;
        if (isHeld) {
            heldAt = run.leasedAt;
            nextRenewalAt = heldAt + RENEWAL_NANOS;
        } else if (!isClosed && !run.hasDeletedRows) {
            isLost = true;
            stop("the run has lost its lease to another run");
        }
    }

    private synchronized void recordFailure(Exception error) {
        isRenewing = false;
        lastError = error;
        nextRenewalAt = System.nanoTime() + RETRY_NANOS;
    }

    private void stop(String reason) {
        var stopped = new TaskStoppedException(reason, lastError);
        if (job.requestStop(stopped)) {
            onDanger.accept(stopped);
        }
    }

    /** The thread must not inherit a tenant from the task that happens to create it. */
    private static Thread newThread(Runnable work) {
        var thread = new Thread(null, work, "consign-lease", 0, false);
        thread.setDaemon(true);
        return thread;
    }
}
