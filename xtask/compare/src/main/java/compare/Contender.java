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
    NEW_TABLE(Mode.NEW_TABLE, false),
    BASELINE_APPEND_ONLY(Mode.APPEND_ONLY, true),
    BASELINE_NEW_TABLE(Mode.NEW_TABLE, true),
    /** The poller on a {@link SourceTable}. Its work does not depend on the number of keys, so it runs only once. */
    POLLER(null, false, 10_000),
    POLLER_ON_NEW_TABLE(null, false, 10_000),
    NEW_TABLE_10000_KEYS(Mode.NEW_TABLE, false, 10_000),
    NEW_TABLE_100_KEYS(Mode.NEW_TABLE, false, 100),
    BASELINE_NEW_TABLE_10000_KEYS(Mode.NEW_TABLE, true, 10_000),
    BASELINE_NEW_TABLE_100_KEYS(Mode.NEW_TABLE, true, 100),
    SOURCE_TABLE_10000_KEYS(Mode.SOURCE_TABLE, false, 10_000),
    SOURCE_ORDERED_10000_KEYS(Mode.SOURCE_ORDERED, false, 10_000),
    BASELINE_SOURCE_TABLE_10000_KEYS(Mode.SOURCE_TABLE, true, 10_000),
    BASELINE_SOURCE_ORDERED_10000_KEYS(Mode.SOURCE_ORDERED, true, 10_000),
    SOURCE_TABLE_100_KEYS(Mode.SOURCE_TABLE, false, 100),
    SOURCE_ORDERED_100_KEYS(Mode.SOURCE_ORDERED, false, 100),
    BASELINE_SOURCE_TABLE_100_KEYS(Mode.SOURCE_TABLE, true, 100),
    BASELINE_SOURCE_ORDERED_100_KEYS(Mode.SOURCE_ORDERED, true, 100),
    /** From here on, the number in a name is that of the concurrent requests to the {@link PushHandler}. */
    RIVER_8(null, false, 10_000, 8),
    PUSH_8(Mode.NEW_TABLE, false, 10_000, 8),
    PUSH_UNORDERED_8(Mode.NEW_UNORDERED, false, 10_000, 8),
    PUSH_ONE_TIME_8(Mode.NEW_TABLE, false, 10_000, 8),
    BASELINE_PUSH_8(Mode.NEW_TABLE, true, 10_000, 8),
    BASELINE_PUSH_UNORDERED_8(Mode.NEW_UNORDERED, true, 10_000, 8),
    RIVER_100(null, false, 10_000, 100),
    PUSH_100(Mode.NEW_TABLE, false, 10_000, 100),
    PUSH_ONE_TIME_100(Mode.NEW_TABLE, false, 10_000, 100),
    PUSH_UNORDERED_100(Mode.NEW_UNORDERED, false, 10_000, 100);

    /** consign's mode, or null for the other contenders. */
    final Mode mode;
    /** Whether the contender runs the binary of {@code --baseline}. */
    final boolean isBaseline;
    /** The number of distinct keys in a {@link KeyedBacklog}, or 0 if each event has its own key. */
    final int keys;
    /** The number of concurrent pushes, or 0 if the contender publishes to a broker. */
    final int requests;

    Contender(Mode mode, boolean isBaseline) {
        this(mode, isBaseline, 0);
    }

    Contender(Mode mode, boolean isBaseline, int keys) {
        this(mode, isBaseline, keys, 0);
    }

    Contender(Mode mode, boolean isBaseline, int keys, int requests) {
        this.mode = mode;
        this.isBaseline = isBaseline;
        this.keys = keys;
        this.requests = requests;
    }

    boolean isPush() {
        return requests > 0;
    }

    /** Returns whether all events have one due time and random ids, as if one statement had written them. */
    boolean hasOneTime() {
        return this == PUSH_ONE_TIME_8 || this == PUSH_ONE_TIME_100;
    }

    boolean isRiver() {
        return isPush() && mode == null;
    }

    boolean isKeyed() {
        return keys > 0;
    }

    boolean hasNewTable() {
        return mode == Mode.NEW_TABLE || mode == Mode.NEW_UNORDERED || this == POLLER_ON_NEW_TABLE;
    }

    boolean hasSourceTable() {
        return isKeyed() && !hasNewTable() && !isRiver();
    }

    boolean isPoller() {
        return this == POLLER || this == POLLER_ON_NEW_TABLE;
    }

    boolean isDebezium() {
        return this == DEBEZIUM || this == DEBEZIUM_BULK;
    }

    boolean isAppendOnly() {
        return mode == Mode.APPEND_ONLY || mode == Mode.LEAN;
    }

    /** Returns false for a source table, and for the table that {@code consign migrate} creates. */
    boolean hasDebeziumTable() {
        return isDebezium() || isAppendOnly();
    }

    String table() {
        if (isRiver()) {
            return RiverRelay.TABLE;
        }
        if (hasSourceTable()) {
            return SourceTable.NAME;
        }
        return hasDebeziumTable() ? "outboxevent" : NewTable.NAME;
    }

    /** Returns the start of an INSERT of id, aggregate type, aggregate id, event type and payload. */
    String insert() {
        String columns = hasDebeziumTable()
                ? "id, aggregatetype, aggregateid, type, payload"
                : "event_id, aggregate_type, aggregate_id, event_type, payload";
        return "INSERT INTO " + table() + " (" + columns + ") ";
    }
}
