package consign.outbox;

import consign.outbox.Result.Outcome;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.UUID;

/**
 * Test helpers. They need consign's tables in a test database, but no broker and no consign process. They work
 * inside the connection's transaction and commit nothing, so that the test can roll back.
 */
public final class Testing {
    private Testing() {}

    /**
     * Delivers a new message twice, as a broker may, and returns the first outcome: applied or duplicate.
     *
     * @throws Exception the handler's exception, or a {@link RejectException} for an invalid message or a conflict
     */
    public static Outcome deliver(Inbox inbox, Connection connection, String eventType, Object payload)
            throws Exception {
        String id = UUID.randomUUID().toString();
        byte[] body = inbox.store().options.mapper().writeValueAsBytes(payload);
        var savepoints = new Store.Transactions() {
            @Override
            public <T> T run(Store.Work<T> work) throws Exception {
                var savepoint = connection.setSavepoint();
                try {
                    return work.run(connection);
                } catch (Exception error) {
                    connection.rollback(savepoint);
                    throw error;
                }
            }
        };
        var first = inbox.new Delivery(id, eventType, body, false).apply(savepoints);
        if (first.error() != null) {
            throw first.error();
        }
        var second = inbox.new Delivery(id, eventType, body, false).apply(savepoints);
        if (second.outcome() != Outcome.DUPLICATE) {
            throw new AssertionError("the second delivery was not a duplicate, but " + second.outcome());
        }
        return first.outcome();
    }

    /** Asserts that the outbox has exactly one event with this type and payload. Null matches every payload. */
    public static void assertEmitted(Store store, Connection connection, String eventType, Object payload)
            throws SQLException {
        // CONCAT returns text for every type of column, on both databases.
        var texts = store.query(connection,
            "SELECT COALESCE(CONCAT(payload, ''), '') FROM @outbox_event WHERE event_type = ?", eventType);
        String expected = Key.canonical(store.options.mapper().writeValueAsString(payload));
        long matching = texts.stream().filter(text -> payload == null || Key.canonical(text).equals(expected)).count();
        if (matching != 1) {
            throw new AssertionError(
                "expected one matching %s event, found %d among %s".formatted(eventType, matching, texts));
        }
    }
}
