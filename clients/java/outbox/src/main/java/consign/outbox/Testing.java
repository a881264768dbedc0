package consign.outbox;

import static java.nio.charset.StandardCharsets.UTF_8;

import consign.outbox.Result.Outcome;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Map;
import java.util.UUID;

/**
 * Test helpers. They need consign's tables in a test database, but no broker and no consign process. They work
 * inside the connection's transaction and commit nothing, so that the test can roll back.
 */
public final class Testing {
    private Testing() {}

    /**
     * Delivers a new message twice, as a broker may, and returns the first outcome: applied or duplicate. It
     * also makes the checks of a commit: the flush, rollback-only and deferred constraints. A task runs once, and its
     * finish joins the test's transaction.
     *
     * @throws Exception the handler's exception, or a {@link RejectException} for an invalid message or a conflict
     */
    public static Outcome deliver(Inbox inbox, Connection connection, String eventType, Object payload)
            throws Exception {
        return deliver(inbox, connection, eventType, payload, Map.of());
    }

    /** Delivers a message with headers. */
    public static Outcome deliver(Inbox inbox, Connection connection, String eventType, Object payload,
            Map<String, ?> headers) throws Exception {
        String id = UUID.randomUUID().toString();
        byte[] body = inbox.store().write(payload).getBytes(UTF_8);
        var rehearsals = new Store.Transactions() {
            @Override
            public <T> T run(Store.Work<T> work) throws Exception {
                return new Savepoints(connection).run(ignored -> {
                    T value = inbox.store().rehearse(connection, work);
                    checkDeferredConstraints(connection);
                    return value;
                });
            }
        };
        var first = inbox.new Delivery(id, eventType, body, headers, false).apply(rehearsals, true);
        if (first.error() != null) {
            throw first.error();
        } else if (first.reason().startsWith("skipped")) {
            return first.outcome();
        }
        var second = inbox.new Delivery(id, eventType, body, headers, false).apply(rehearsals, true);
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
        String expected = canonical(store.write(payload));
        long matching = texts.stream().filter(text -> payload == null || canonical(text).equals(expected)).count();
        if (matching != 1) {
            throw new AssertionError(
                "expected one matching %s event, found %d among %s".formatted(eventType, matching, texts));
        }
    }

    private static String canonical(String json) {
        return Json.canonical(Json.parse(json));
    }

    private static void checkDeferredConstraints(Connection connection) throws SQLException {
        if (Dialect.of(connection) == Dialect.POSTGRES) {
            var savepoint = connection.setSavepoint();
            try (var statement = connection.createStatement()) {
                statement.execute("SET CONSTRAINTS ALL IMMEDIATE");
            }
            connection.rollback(savepoint); // defers the constraints again
        }
    }
}
