package consign.outbox.starter;

import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.CompletableFuture;

/** Keeps the first failure of a handler or task for a test, which may ask only after the relay has delivered. */
final class HandlerFailures {
    private CompletableFuture<Throwable> first = new CompletableFuture<>();
    private String eventOfFirst;
    /** The relay retries an event after its failure was reported, and that must not fail a later test. */
    private final Set<String> reportedEvents = new HashSet<>();

    synchronized void record(String eventId, Throwable error) {
        if (!first.isDone() && !reportedEvents.contains(eventId)) {
            eventOfFirst = eventId;
            first.complete(error);
        }
    }

    synchronized void onFirst(Runnable action) {
        first.thenRun(action);
    }

    /** Throws the failure, if there is one, and forgets it. */
    synchronized void report() throws Exception {
        Throwable failure = first.getNow(null);
        first = new CompletableFuture<>();
        if (failure != null) {
            reportedEvents.add(eventOfFirst);
        }
        if (failure instanceof Error error) {
            throw error;
        } else if (failure != null) {
            throw (Exception) failure;
        }
    }
}
