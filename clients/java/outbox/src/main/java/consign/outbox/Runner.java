package consign.outbox;

import consign.outbox.Inbox.JdbcTask;
import consign.outbox.Markers.Marker;
import consign.outbox.Result.Outcome;
import consign.outbox.Runs.Ended;
import consign.outbox.Runs.Obstacle;
import consign.outbox.Runs.Run;
import consign.outbox.Runs.State;
import java.time.Duration;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * Answers one push for a task, or for a handler with a limit: begins a run, and retries or gives up after a failure.
 * clients/tasks/README.md has the protocol.
 */
final class Runner<T> {
    private static final String UNKNOWN = "the outcome is unknown, so ask the provider whether the call has succeeded";
    /** consign waits no longer for a retry. */
    private static final Duration BACKOFF_MAX = Duration.ofDays(365);
    private static final Duration REOPENING_PATIENCE = Duration.ofSeconds(30);
    private static final long REOPENING_PAUSE_MILLIS = 500;
    /** A pool can hand out a dead connection although the database works. */
    private static final int REOPENINGS_WITHOUT_OUTAGE = 3;

    /**
     * The end of a push.
     *
     * @param kind the value of the header Consign-Result
     * @param isError whether the failure is logged as an error, and not as a warning
     * @param late what a task has thrown after its finish had committed, or null
     */
    record Answer(String kind, Result result, boolean isError, Exception late) {}

    private static final class KeyHeldException extends RetryLaterException {
        private static final long serialVersionUID = 1L;

        KeyHeldException() {
            super(Duration.ofSeconds(5));
        }

        @Override
        public String getMessage() {
            return "another run holds the key";
        }
    }

    private final Inbox.Delivery delivery;
    private final Runs runs;
    private final Inbox.Registration<T> registration;
    private final RunOptions<T> options;
    private final T payload;
    private final Marker marker;

    Runner(Inbox.Delivery delivery, Runs runs, Inbox.Registration<T> registration, T payload) {
        this.delivery = delivery;
        this.runs = runs;
        this.registration = registration;
        this.payload = payload;
        options = registration.options();
        marker = delivery.marker();
    }

    /** Throws only errors that are no failure of a run, such as a conflict with an existing marker. */
    Answer push() throws Exception {
        var message = delivery.message();
        Runs.Begun begun;
        try {
            begun = runs.begin(
                new Runs.Request(marker, message, options.attempts(), registration.isTask(), delivery.derivedKey()));
        } catch (Exception error) {
            // No run has begun, so the answer is one that consign does not count.
            String reason = delivery.describe("the database is failing", error);
            return failure("unavailable", reason, error, message.isFirstOrLastPush());
        }

        if (begun instanceof Obstacle obstacle) {
            return answer(obstacle);
        } else if (begun instanceof Run run) {
            return run(run);
        }
        var ended = (Ended) begun;
        if (ended.state() == State.GIVEN_UP) {
            var error = new UnfinishedRunException("the event was given up earlier: the log has the last run's error");
            return new Answer("given-up", new Result(Outcome.REJECTED, error.getMessage(), error), false, null);
        }
        var error = new UnfinishedRunException(ended.wasRunning()
            ? "the last run recorded no result, as when its process is killed or loses the database"
            : "the last run ended in an earlier push, so its error is only in the log");
        return giveUp(ended.state(), "gave up: " + error.getMessage(), error);
    }

    private Answer run(Run run) throws Exception {
        var message = delivery.message().withAttempt(run.number);
        Job.End end;
        try {
            end = registration.isTask() ? runTask(run, message) : runHandler(run, message);
        } catch (Exception error) {
            return fail(run, error);
        }

        try {
            if (!run.hasDeletedRows) {
                runs.forget(marker);
            }
        } catch (Exception error) {
            // The marker has committed, so the rows that remain are harmless.
            delivery.warn("cannot record the end of run " + run.number, error);
        }
        return success(end);
    }

    private Job.End runHandler(Run run, Message message) throws Exception {
        boolean isApplied = delivery.commit(connection -> {
            if (!runs.take(connection, run)) {
                throw new KeyHeldException();
            }
            delivery.guard(connection, guarded -> registration.handler().handle(guarded, payload, message));
        });
        return new Job.End(isApplied, null);
    }

    private Job.End runTask(Run run, Message message) throws Exception {
        // If the reply to the run's COMMIT was late, another run may have taken the key.
        if (Lease.needsRenewal(run) && (!isRenewed(run) || Lease.needsRenewal(run))) {
            throw new KeyHeldException();
        }

        var job = new Job(delivery.store(), message, run.idempotencyKey, work -> finish(run, work));
        var lease = new Lease(run, job, delivery.timeout(options), () -> delivery.inHook(() -> runs.renew(run)),
            stopped -> delivery.warn(stopped.getMessage(), stopped.getCause()));
        try (lease) {
            return job.run(registration.task(), payload);
        } finally {
            run.mayHaveSucceeded |= job.hasSeenStop();
        }
    }

    private boolean isRenewed(Run run) {
        try {
            return runs.renew(run);
        } catch (Exception error) {
            return false;
        }
    }

    /** Begins the transaction again after an error, because a further run would repeat the task's call. */
    private boolean finish(Run run, JdbcTask<?> work) throws Exception {
        run.mayHaveSucceeded = true;
        if (delivery.store().isInTransaction()) {
            throw new ExplainedException("job.finish() was called in a transaction, whose changes would not commit "
                + "with the marker: call the @Transactional method inside finish(), and not around it", null);
        }

        long deadline = System.nanoTime() + REOPENING_PATIENCE.toNanos();
        var hasBegun = new AtomicBoolean();
        for (int triesLeft = REOPENINGS_WITHOUT_OUTAGE; ; Thread.sleep(REOPENING_PAUSE_MILLIS)) {
            try {
                return delivery.commit(connection -> {
                    runs.deleteInFinish(connection, run);
                    hasBegun.set(true);
                    if (work != null) {
                        delivery.guard(connection, work);
                    }
                });
            } catch (Exception error) {
                run.hasDeletedRows = false;
                boolean isFinal =
                    hasBegun.get() || error instanceof RejectException || error instanceof RetryLaterException;
                if (isFinal || delivery.acceptsMarkers() && --triesLeft == 0 || System.nanoTime() - deadline >= 0) {
                    throw error;
                }
            }
        }
    }

    private Answer fail(Run run, Exception error) throws Exception {
        // A task has already run when its finish finds the marker locked.
        boolean counts = !(error instanceof RetryLaterException)
            || error instanceof LockWait.MarkerLockedException && run.mayHaveSucceeded;
        State state = counts ? chooseState(run, error) : State.FAILED;
        Obstacle obstacle;
        try {
            obstacle = runs.end(run, state, counts);
        } catch (Exception cause) {
            delivery.warn("cannot record the end of run " + run.number, cause);
            obstacle = Obstacle.BUSY;
        }
        if (obstacle == Obstacle.MARKED) {
            return answer(obstacle);
        } else if (!counts) {
            return postpone((RetryLaterException) error);
        }

        boolean isRejection = error instanceof RejectException;
        String reason = isRejection ? error.getMessage() : delivery.describe("the attempt failed", error);
        if (state == State.FAILED) {
            return retry(reason, error, backoffAfter(run.number), run.number == 1);
        }
        // A rejection must not lead to another run, even if the database is failing.
        boolean isConflict = error instanceof ConflictException || error instanceof PartlyAppliedException;
        if (isConflict || isRejection && options.onGiveUp == null) {
            return deadLetter("rejected", reason, error);
        } else if (obstacle != null) {
            // The next push finds out from the row what is left to do.
            return retry(reason, error, Runs.LEASE, true);
        }
        String count = run.number == 1 ? "1 attempt" : run.number + " attempts";
        return giveUp(state, isRejection ? reason : "gave up after " + count + ": " + reason, error);
    }

    private State chooseState(Run run, Exception error) {
        if (error instanceof RejectException) {
            return State.ENDING;
        } else if (run.number < options.attempts()) {
            return State.FAILED;
        }
        return run.mayHaveSucceeded ? State.UNKNOWN : State.ENDING;
    }

    private Duration backoffAfter(int failedRuns) {
        try {
            if (options.backoff != null) {
                Duration delay = options.backoff.apply(failedRuns);
                if (delay.isNegative() || delay.compareTo(BACKOFF_MAX) > 0) {
                    throw new IllegalArgumentException("the delay is " + delay + ", but must be from 0 to 365 days");
                }
                return delay;
            }
        } catch (RuntimeException error) {
            delivery.warn("the backoff has failed, so the default applies", error);
        }
        // The jitter spreads the retries of events that have failed together.
        double seconds = 10 * Math.pow(3, failedRuns - 1) * ThreadLocalRandom.current().nextDouble(0.75, 1);
        return Duration.ofSeconds((long) Math.min(Math.ceil(seconds), Duration.ofDays(1).toSeconds()));
    }

    private Answer giveUp(State state, String failure, Exception error) throws Exception {
        boolean isUnknown = state == State.UNKNOWN;
        String reason = isUnknown ? UNKNOWN + ": " + failure : failure;
        RunOptions.Callback<? super T> callback = isUnknown ? options.onUnknownOutcome : options.onGiveUp;
        if (callback == null) {
            return deadLetter("rejected", reason, error);
        }

        Obstacle obstacle;
        try {
            obstacle = runs.giveUp(marker, state,
                connection -> delivery.guard(connection, guarded -> callback.handle(guarded, payload, error)));
        } catch (Exception cause) {
            // The next push has only an UnfinishedRunException, so the run's own error must be reported now.
            if (!(error instanceof UnfinishedRunException)) {
                delivery.error(reason, error);
            }
            String name = isUnknown ? "onUnknownOutcome" : "onGiveUp";
            return failure("error", delivery.describe(name + " failed", cause), cause, true);
        }
        return obstacle != null ? answer(obstacle) : deadLetter("given-up", reason, error);
    }

    private Answer answer(Obstacle obstacle) throws Exception {
        if (obstacle == Obstacle.BUSY) {
            return postpone(new KeyHeldException());
        }
        // This compares the fingerprints, and throws unless the message is a duplicate.
        delivery.commit(connection -> {
            throw new ExplainedException("the marker was deleted while it was being read", null);
        });
        return success(new Job.End(false, null));
    }

    private static Answer success(Job.End end) {
        var result = new Result(end.isApplied() ? Outcome.APPLIED : Outcome.DUPLICATE, "", null);
        return new Answer(end.isApplied() ? "applied" : "duplicate", result, false, end.late());
    }

    private static Answer postpone(RetryLaterException error) {
        boolean isBusy = error instanceof KeyHeldException || error instanceof LockWait.MarkerLockedException;
        var result = new Result(Outcome.FAILED, error.getMessage(), error, error.delay());
        return new Answer(isBusy ? "busy" : "later", result, false, null);
    }

    private static Answer retry(String reason, Exception error, Duration delay, boolean isError) {
        return new Answer("retry", new Result(Outcome.FAILED, reason, error, delay), isError, null);
    }

    private static Answer failure(String kind, String reason, Exception error, boolean isError) {
        return new Answer(kind, new Result(Outcome.FAILED, reason, error), isError, null);
    }

    private static Answer deadLetter(String kind, String reason, Exception error) {
        return new Answer(kind, new Result(Outcome.REJECTED, reason, error), true, null);
    }
}
