package consign.outbox.starter;

import static consign.outbox.starter.Child.LOG;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/** Keeps one relay running, on a thread that also keeps an application without a web server alive. */
final class Supervisor {
    /** A relay that has run for longer starts again with the shortest delay. */
    private static final long DELAY_SECONDS_MAX = 30;

    private final Setup setup;
    private final List<String> preparation;
    private final List<String> relay;
    private final CountDownLatch stop = new CountDownLatch(1);
    private final CompletableFuture<Void> ended = new CompletableFuture<>();
    private Child child;
    private volatile boolean isRelaying;
    private volatile boolean isPrepared;
    private volatile int restarts;
    private volatile String lastError;

    /** {@code preparation} is a command that must succeed once before the relay starts, or null. */
    Supervisor(Setup setup, List<String> preparation, List<String> relay) {
        this.setup = setup;
        this.preparation = preparation;
        this.relay = relay;
        isPrepared = preparation == null;

        var thread = new Thread(this::supervise, "consign-relay");
        thread.setDaemon(false);
        thread.start();
    }

    /** Starts the drain. The result completes when the relay has exited. */
    synchronized CompletableFuture<Void> stop() {
        stop.countDown();
        if (child != null) {
            child.stop();
        }
        return ended;
    }

    synchronized void kill() {
        stop.countDown();
        if (child != null) {
            child.kill();
        }
    }

    boolean isRelaying() {
        return isRelaying;
    }

    boolean isPrepared() {
        return isPrepared;
    }

    int restarts() {
        return restarts;
    }

    /** Returns why the last process has ended, or null. */
    String lastError() {
        return lastError;
    }

    private void supervise() {
        try {
            for (long seconds = 1; ; seconds = Math.min(2 * seconds, DELAY_SECONDS_MAX)) {
                long startedAt = System.nanoTime();
                String error = runOnce();
                if (stop.getCount() == 0) {
                    return;
                } else if (System.nanoTime() - startedAt > TimeUnit.SECONDS.toNanos(DELAY_SECONDS_MAX)) {
                    seconds = 1;
                }

                // Ctrl-C reaches the relay a moment before the application asks it to stop.
                lastError = error != null ? error : "it was stopped by a signal";
                String line = "consign has ended, and starts again in " + seconds + " s: " + lastError;
                if (error != null) {
                    LOG.error(line);
                } else {
                    LOG.info(line);
                }
                if (stop.await(seconds, TimeUnit.SECONDS)) {
                    return;
                }
                restarts++;
            }
        } catch (InterruptedException error) {
            kill();
        } finally {
            ended.complete(null);
        }
    }

    /** Returns the error, or null. */
    private String runOnce() throws InterruptedException {
        try {
            if (!isPrepared) {
                run(preparation);
                isPrepared = true;
            }
            isRelaying = true;
            run(relay);
            return null;
        } catch (RelayException error) {
            return error.getMessage();
        } finally {
            isRelaying = false;
        }
    }

    private void run(List<String> arguments) throws InterruptedException {
        Child started;
        synchronized (this) {
            if (stop.getCount() == 0) {
                throw RelayException.failure("the application is stopping", null);
            }
            started = new Child(setup, arguments);
            child = started;
        }
        started.finish();
    }
}
