package consign.outbox;

import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.UUID;

/**
 * A row of the outbox. Start with {@link #of}.
 *
 * @param payload written with the store's codec, unless it is a {@link RawJson}; up to 1 MiB
 * @param aggregateId the entity that the event is about; ordered mode keeps the order of its events
 * @param headers message headers; the current OpenTelemetry span is added, unless they have a traceparent
 */
public record Event(String id, String type, Object payload, String aggregateType, String aggregateId,
        Long aggregateVersion, Map<String, String> headers) {
    public Event {
        checkLength("id", Objects.requireNonNull(id, "id"), 64);
        checkLength("type", Objects.requireNonNull(type, "type"), 64);
        checkLength("aggregateType", aggregateType, 64);
        checkLength("aggregateId", aggregateId, 128);
        headers = Map.copyOf(headers);
    }

    /** Returns an event whose id is a version 7 UUID, which is ordered by time. */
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

    // RFC 9562, section 5.7. The time order keeps the writes to the outbox's primary key on few pages.
    private static String newId() {
        UUID random = UUID.randomUUID();
        long high = System.currentTimeMillis() << 16 | 0x7000 | random.getMostSignificantBits() & 0xfff;
        return new UUID(high, random.getLeastSignificantBits()).toString();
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
