package consign.outbox;

import java.sql.PreparedStatement;
import java.sql.SQLException;

/** Keeps a statement whose text depends on the data from staying prepared on the server. */
final class Unprepared {
    /** Null without pgjdbc, which is no dependency of this package. */
    private static final Class<?> PG_STATEMENT = findClass("org.postgresql.PGStatement");

    private Unprepared() {}

    static void mark(PreparedStatement statement) throws SQLException {
        // Connector/J and the caches of pools follow this hint, but pgjdbc does not.
        statement.setPoolable(false);
        if (PG_STATEMENT == null || !statement.isWrapperFor(PG_STATEMENT)) {
            return;
        }

        try {
            PG_STATEMENT.getMethod("setPrepareThreshold", int.class).invoke(statement.unwrap(PG_STATEMENT), 0);
        } catch (ReflectiveOperationException error) {
            throw new SQLException("cannot set the prepare threshold of pgjdbc's statement", error);
        }
    }

    private static Class<?> findClass(String name) {
        try {
            return Class.forName(name);
        } catch (ClassNotFoundException absent) {
            return null;
        }
    }
}
