package compare;

import java.time.Instant;

/** The table that {@code consign migrate} creates for the config of {@code consign init --yes}. */
final class NewTable {
    static final String NAME = "outbox_event";

    private NewTable() {}

    /** Like {@link SourceTable#insert}, with an event id. */
    static String insert(Database database, String number, String key) {
        return """
                INSERT INTO %s (sequence, event_id, aggregate_type, aggregate_id, event_type, payload)
                SELECT %s + 1, %s, 'order', %s, 'OrderPaid', CAST(%s AS JSON)"""
                .formatted(NAME, number, database.ids.expression(database), key, Events.payloadExpression(number));
    }

    /** The same with a random id and this due time. Only for PostgreSQL. */
    static String insertAt(Instant time, String number, String key) {
        return """
                INSERT INTO %s (sequence, event_id, aggregate_type, aggregate_id, event_type, payload, available_at)
                SELECT %s + 1, gen_random_uuid(), 'order', %s, 'OrderPaid', CAST(%s AS JSON), '%s'"""
                .formatted(NAME, number, key, Events.payloadExpression(number), time);
    }
}
