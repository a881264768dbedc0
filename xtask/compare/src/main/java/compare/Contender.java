package compare;

import compare.Options.Mode;

/** Who publishes the events. Each contender has a database of its own. */
enum Contender {
    /** The reference for steady load: the business transactions alone. */
    NO_OUTBOX(null, false),
    DEBEZIUM(null, false),
    /** Debezium on a backlog that was written in large transactions. */
    DEBEZIUM_BULK(null, false),
    APPEND_ONLY(Mode.APPEND_ONLY, false),
    LEAN(Mode.LEAN, false),
    EXCLUSIVE(Mode.EXCLUSIVE, false),
    COMPETING(Mode.COMPETING, false),
    BASELINE_APPEND_ONLY(Mode.APPEND_ONLY, true),
    BASELINE_EXCLUSIVE(Mode.EXCLUSIVE, true),
    BASELINE_COMPETING(Mode.COMPETING, true);

    /** consign's mode, or null for the other contenders. */
    final Mode mode;
    /** Whether the contender runs the binary of {@code --baseline}. */
    final boolean isBaseline;

    Contender(Mode mode, boolean isBaseline) {
        this.mode = mode;
        this.isBaseline = isBaseline;
    }

    boolean isDebezium() {
        return this == DEBEZIUM || this == DEBEZIUM_BULK;
    }

    boolean isAppendOnly() {
        return mode == Mode.APPEND_ONLY || mode == Mode.LEAN;
    }

    /** Returns false for the table that {@code consign migrate} creates. */
    boolean hasDebeziumTable() {
        return isDebezium() || isAppendOnly();
    }

    String table() {
        return hasDebeziumTable() ? "outboxevent" : "outbox_event";
    }

    /** Returns the start of an INSERT of id, aggregate type, aggregate id, event type and payload. */
    String insert() {
        String columns = hasDebeziumTable()
                ? "id, aggregatetype, aggregateid, type, payload"
                : "event_id, aggregate_type, aggregate_id, event_type, payload";
        return "INSERT INTO " + table() + " (" + columns + ") ";
    }
}
