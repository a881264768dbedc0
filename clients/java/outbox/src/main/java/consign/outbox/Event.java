package consign.outbox;

import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicLong;

/**
 * A row of the outbox. Start with {@link #of}.
 *
 * @param payload written with the store's codec, unless it is a {@link RawJson}; up to 1 MiB
 * @param aggregateId the entity that the event is about; ordered mode keeps the order of its events
 * @param headers message headers; the current OpenTelemetry span is added, unless they have a traceparent
 */
public record Event(String id, String type, Object payload, String aggregateType, String aggregateId,
        Long aggregateVersion, Map<String, String> headers) {
    private static final int COUNTER_BITS = 12;
    /** The milliseconds of the last id, followed by a counter. A full counter carries into the milliseconds. */
    private static final AtomicLong LAST_ID = new AtomicLong();

    public Event {
        Objects.requireNonNull(id, "id");
        Objects.requireNonNull(type, "type");
        headers = Map.copyOf(headers);
    }

    /** Returns an event whose id is a version 7 UUID. These rise strictly, in the order of the calls. */
    public static Event of(String type, Object payload) {
        return new Event(newId(), type, payload, null, null, null, Map.of());
    }

    public Event withId(String id) {
        return new Event(id, type, payload, aggregateType, aggregateId, aggregateVersion, headers);
    }

    public Event withAggregate(String aggregateType, Object aggregateId) {
        String text = Objects.toString(aggregateId, null);
        return new Event(id, type, payload, aggregateType, text, aggregateVersion, headers);
    }

    public Event withAggregateVersion(long aggregateVersion) {
        return new Event(id, type, payload, aggregateType, aggregateId, aggregateVersion, headers);
    }

    public Event withHeader(String name, String value) {
        var extended = new HashMap<>(headers);
        extended.put(name, value);
        return new Event(id, type, payload, aggregateType, aggregateId, aggregateVersion, extended);
    }

    // RFC 9562, section 6.2, method 1. The rows of one statement have the same created_at, so on a table without
    // sequence, only their ids keep them in order. 62 random bits keep an id apart from those of other processes.
    private static String newId() {
        long now = System.currentTimeMillis() << COUNTER_BITS;
        long next = LAST_ID.updateAndGet(last -> Math.max(last + 1, now));
        long high = (next >>> COUNTER_BITS) << 16 | 0x7000 | next % (1 << COUNTER_BITS);
        return new UUID(high, UUID.randomUUID().getLeastSignificantBits()).toString();
    }

    /** The store calls this, because only the store knows the event's position in a list. */
    void checkLengths() {
        checkLength("id", id, 64);
        checkLength("type", type, 64);
        checkLength("aggregateType", aggregateType, 64);
        checkLength("aggregateId", aggregateId, 128);
    }

    // MySQL without strict mode would truncate a longer value.
    static void checkLength(String name, String text, int limit) {
        int characters = text == null ? 1 : text.codePointCount(0, text.length());
        if (characters < 1 || characters > limit) {
            throw new IllegalArgumentException(
                "%s has %d characters, but must have 1 to %d".formatted(name, characters, limit));
        }
    }
}
