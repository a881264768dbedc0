package consign.outbox;

import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Set;

/**
 * Limits how long a push waits for a marker that another transaction has locked.
 *
 * <p>consign repeats a push whose handler does not answer. Without a limit, each repetition would wait for that
 * handler's marker with a connection of its own, until the application's pool is empty.
 */
final class LockWait {
    // WHERE sets the limit before the row is inserted, and RETURNING restores the application's value afterwards.
    // If no row is inserted, the handler does not run, and the limit ends with the transaction.
    static final String LIMITED_POSTGRES_INSERT = """
        WITH usual AS MATERIALIZED (SELECT current_setting('lock_timeout') AS timeout)
        INSERT INTO @consumed_operation (consumer_name, business_key, event_id, fingerprint)
        SELECT ?, ?, ?, ? FROM usual WHERE set_config('lock_timeout', '1s', true) IS NOT NULL
        ON CONFLICT DO NOTHING
        RETURNING set_config('lock_timeout', (SELECT timeout FROM usual), true)""";
    private static final String SET_MYSQL_TIMEOUT = "SET SESSION innodb_lock_wait_timeout = ";
    // PostgreSQL's lock_not_available, and MySQL's ER_LOCK_WAIT_TIMEOUT.
    private static final Set<String> TIMEOUTS = Set.of("55P03", "1205");
    private static final Duration RETRY_DELAY = Duration.ofSeconds(15);

    static final class MarkerLockedException extends RetryLaterException {
        private static final long serialVersionUID = 1L;

        MarkerLockedException(SQLException cause) {
            super(RETRY_DELAY, cause);
        }

        /** {@code consign status} recognizes the text before the colon. */
        @Override
        public String getMessage() {
            return "the marker is locked: an earlier attempt may still be running";
        }
    }

    private interface Restore extends AutoCloseable {
        @Override
        void close() throws SQLException;
    }

    private LockWait() {}

    static void throwIfLocked(SQLException error) {
        if (TIMEOUTS.contains(Failures.databaseCode(error))) {
            throw new MarkerLockedException(error);
        }
    }

    /** MySQL's timeout belongs to the session, so a rollback does not restore it. */
    static <T> T limitOnMysql(Connection connection, Store.Work<T> work) throws Exception {
        try (var statement = connection.createStatement()) {
            long usual;
            try (var rows = statement.executeQuery("SELECT @@innodb_lock_wait_timeout")) {
                rows.next();
                usual = rows.getLong(1);
            }

            Restore restore = () -> statement.execute(SET_MYSQL_TIMEOUT + usual);
            try (restore) {
                statement.execute(SET_MYSQL_TIMEOUT + 1);
                return work.run(connection);
            }
        }
    }
}
