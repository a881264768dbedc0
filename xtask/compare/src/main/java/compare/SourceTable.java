package compare;

import java.sql.SQLException;

/** An application's own outbox table with a sent marker, which the poller and consign both publish. */
final class SourceTable {
    static final String NAME = "outbox";
    /** The table that {@code consign init} plans for failed events. */
    static final String RETRY_TABLE = "consign_retry_" + NAME;
    static final String TOPIC = "orders";
    static final int PARTITIONS = 3;
    /** Takes the key and the payload. */
    static final String INSERT_ONE =
            "INSERT INTO " + NAME + " (aggregate_id, type, payload) VALUES (?, 'OrderPaid', ?)";

    private SourceTable() {}

    static void create(Database database) throws SQLException {
        database.execute("""
                CREATE TABLE %1$s (id %2$s PRIMARY KEY, aggregate_id VARCHAR(255) NOT NULL, type VARCHAR(255) NOT NULL,
                    payload TEXT NOT NULL, created_at %3$s NOT NULL DEFAULT CURRENT_TIMESTAMP(6), sent_at %3$s)"""
                .formatted(NAME, database.choose("BIGINT AUTO_INCREMENT", "BIGSERIAL"),
                        database.choose("DATETIME(6)", "TIMESTAMPTZ")));
        database.execute("CREATE INDEX outbox_pending ON " + NAME
                + database.choose(" (sent_at, id)", " (id) WHERE sent_at IS NULL"));
    }

    /**
     * Returns an INSERT up to its FROM. Both arguments are SQL expressions. The ids are explicit, so that they follow
     * the events' numbers although several writers run in parallel.
     */
    static String insert(String number, String key) {
        return "INSERT INTO %s (id, aggregate_id, type, payload) SELECT %s + 1, %s, 'OrderPaid', %s"
                .formatted(NAME, number, key, Events.payloadExpression(number));
    }
}
