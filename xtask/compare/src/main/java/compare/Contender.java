package compare;

/** Who publishes the events. Each contender has an outbox table of its own. */
enum Contender {
    /** The baseline of steady load: the business transactions alone. */
    NO_OUTBOX(null),
    DEBEZIUM("debezium_outbox"),
    /** consign's exclusive mode on the table that {@code consign migrate} creates. */
    EXCLUSIVE("outbox_event"),
    /** consign on a table like Debezium's. */
    APPEND_ONLY("outboxevent");

    final String table;

    Contender(String table) {
        this.table = table;
    }

    /** Returns the start of an INSERT of id, aggregate type, aggregate id, event type and payload. */
    String insert() {
        String columns = this == EXCLUSIVE
                ? "event_id, aggregate_type, aggregate_id, event_type, payload"
                : "id, aggregatetype, aggregateid, type, payload";
        return "INSERT INTO " + table + " (" + columns + ") ";
    }
}
