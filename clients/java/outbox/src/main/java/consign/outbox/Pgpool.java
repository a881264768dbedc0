package consign.outbox;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.regex.Pattern;

/**
 * Keeps statements on the primary behind Pgpool-II, which sends a SELECT to a standby until its transaction has
 * written. Pgpool-II judges a text by its first statement, but pgjdbc sends each statement of a text by itself.
 */
final class Pgpool {
    private static final Pattern ROLLBACK_TO =
        Pattern.compile("\\s*ROLLBACK(\\s+(WORK|TRANSACTION))?\\s+TO\\b", Pattern.CASE_INSENSITIVE);

    private Pgpool() {}

    static boolean rollsBackToSavepoint(String sql) {
        return ROLLBACK_TO.matcher(sql).lookingAt();
    }

    /** Must follow a rollback to a savepoint, at which Pgpool-II forgets the earlier writes. It counts a SET as one. */
    static void stayOnPrimary(Connection connection) throws SQLException {
        if (Dialect.of(connection) == Dialect.POSTGRES) {
            try (var statement = connection.createStatement()) {
                statement.execute("SET LOCAL consign.has_written = on");
            }
        }
    }

    /** Extends a SELECT that ends with its WHERE clause. Pgpool-II never balances one that names a system catalog. */
    static String onPrimary(String select, Connection connection) throws SQLException {
        boolean isPostgres = Dialect.of(connection) == Dialect.POSTGRES;
        return isPostgres ? select + " AND (true OR EXISTS (SELECT 1 FROM pg_catalog.pg_class))" : select;
    }
}
