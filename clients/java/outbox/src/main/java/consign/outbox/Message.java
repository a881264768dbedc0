package consign.outbox;

import java.util.HashMap;
import java.util.Map;

/**
 * What a handler knows about a message besides its payload.
 *
 * @param id null if the message has none; for a pushed message, the request's {@code webhook-id}
 * @param headers with names in lower case; for a pushed message, those of its event, and none of its HTTP request
 */
public record Message(String id, String type, Map<String, String> headers) {
    private static final String ATTEMPT = "consign-attempt";

    /** Returns the number of the run for a type with a limit, and otherwise of the push. It is 0 in {@code handle}. */
    public int attempt() {
        return (int) number(ATTEMPT, 9);
    }

    Message withAttempt(int attempt) {
        var changed = new HashMap<>(headers);
        changed.put(ATTEMPT, Integer.toString(attempt));
        return new Message(id, type, Map.copyOf(changed));
    }

    /** Returns the time of the event's latest requeue in microseconds, or 0. */
    long requeued() {
        return number("consign-requeued", 16);
    }

    /** Only these two failures of a pushed event are logged as errors, so that retries do not flood a tracker. */
    boolean isFirstOrLastPush() {
        return attempt() == 1 || "true".equals(headers.get("consign-last-attempt"));
    }

    /** {@code consign trace} finds the event's own id, from which the id of a push can differ. */
    String traceableId() {
        return headers.getOrDefault("consign-event-id", id);
    }

    private long number(String header, int digitsMax) {
        String text = headers.getOrDefault(header, "");
        return text.matches("[0-9]{1," + digitsMax + "}") ? Long.parseLong(text) : 0;
    }
}
