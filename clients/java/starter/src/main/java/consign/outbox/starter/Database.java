package consign.outbox.starter;

import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.Set;

/** Where the application's connections find consign's tables. The pool's settings alone may not show that. */
final class Database {
    private static final Set<String> EMBEDDED = Set.of("H2", "HSQL Database Engine", "Apache Derby");
    private static final Set<String> MYSQL = Set.of("MySQL", "MariaDB");
    // The SQLSTATE of PostgreSQL, and that of MySQL.
    private static final Set<String> MISSING_TABLE = Set.of("42P01", "42S02");
    /** Behind a balancer, the pool may read from a node that lags. */
    private static final Duration LAG = Duration.ofSeconds(3);
    private static final long PAUSE_MILLIS = 200;

    /** Has the password. */
    final String url;
    /** On PostgreSQL. */
    final String searchPath;
    /** On MySQL, if it is not the server's. An event's due time is in the zone of the session that wrote it. */
    final String timeZone;

    private Database(String url, String searchPath, String timeZone) {
        this.url = url;
        this.searchPath = searchPath;
        this.timeZone = timeZone;
    }

    /** Returns the name of the application's database if that runs inside the JVM, and otherwise null. */
    static String findEmbedded(Application application) {
        if (!mayConnect(application)) {
            return null;
        }
        try (var connection = application.dataSource().getConnection()) {
            String product = connection.getMetaData().getDatabaseProductName();
            return EMBEDDED.contains(product) ? product : null;
        } catch (SQLException error) {
            throw cannotUse(error);
        }
    }

    static Database of(Application application) {
        String stated = application.properties().databaseUrl();
        String schema = application.schema();
        if (!mayConnect(application)) {
            return stated.matches("(jdbc:)?postgres.*") ? new Database(stated, schema, null)
                : new Database(DatabaseUrl.withDatabase(stated, schema), null, null);
        }

        try (var connection = application.dataSource().getConnection()) {
            String product = connection.getMetaData().getDatabaseProductName();
            if (!product.equals("PostgreSQL") && !MYSQL.contains(product)) {
                throw RelayException.usage("the DataSource is " + product + ", but consign needs PostgreSQL, MySQL or "
                    + "MariaDB: to start without it, set the property consign.enabled=false");
            }
            String url =
                stated != null ? stated : DatabaseUrl.derive(application.dataSource(), connection.getMetaData());
            if (!MYSQL.contains(product)) {
                // With "public" in the path, consign could find another service's tables there.
                return new Database(url, schema != null ? schema
                    : ask(connection, "SELECT NULLIF(array_to_string(current_schemas(false), ', '), '')").get(0), null);
            }
            var session = ask(connection, "SELECT DATABASE(), @@session.time_zone, @@global.time_zone");
            String database = schema != null || stated != null ? schema : session.get(0);
            String timeZone = Objects.equals(session.get(1), session.get(2)) ? null : session.get(1);
            return new Database(DatabaseUrl.withDatabase(url, database), null, timeZone);
        } catch (SQLException error) {
            throw cannotUse(error);
        }
    }

    /** Fails unless the application reads the random value that consign has just stored. */
    static void requireProbe(Application application, String value) throws InterruptedException {
        long deadline = System.nanoTime() + LAG.toNanos();
        while (!findsProbe(application, value)) {
            if (System.nanoTime() - deadline > 0) {
                throw RelayException.usage("the application and consign use different databases or schemas, so consign "
                    + "would not see the application's events: correct the property consign.database-url, the [store] "
                    + "of consign.config-file, or the variables CONSIGN__STORE__*");
            }
            Thread.sleep(PAUSE_MILLIS);
        }
    }

    private static boolean findsProbe(Application application, String value) {
        String table = (application.schema() == null ? "" : application.schema() + ".") + "consign_process";
        try (var connection = application.dataSource().getConnection()) {
            // Pgpool-II sends a statement that names a system catalog to the primary.
            String onPrimary = MYSQL.contains(connection.getMetaData().getDatabaseProductName()) ? ""
                : " AND (true OR EXISTS (SELECT 1 FROM pg_catalog.pg_class))";
            String select = "SELECT holder FROM " + table + " WHERE subject = ?" + onPrimary;
            return !ask(connection, select, "probe " + value).isEmpty();
        } catch (SQLException error) {
            if (MISSING_TABLE.contains(String.valueOf(error.getSQLState()))) {
                return false;
            }
            throw RelayException.failure("cannot check that the application and consign use the same database, for "
                + "which the application's account needs SELECT on " + table + ": " + error.getMessage(), error);
        }
    }

    /** A routing DataSource may have no database until the inbox's hook has selected one. */
    private static boolean mayConnect(Application application) {
        return !application.hasTenants() || application.properties().databaseUrl() == null;
    }

    /** Returns the first row, or an empty list. */
    private static List<String> ask(Connection connection, String sql, String... values) throws SQLException {
        var cells = new ArrayList<String>();
        try (var statement = connection.prepareStatement(sql)) {
            for (int index = 0; index < values.length; index++) {
                statement.setString(index + 1, values[index]);
            }
            var rows = statement.executeQuery();
            int columns = rows.next() ? rows.getMetaData().getColumnCount() : 0;
            for (int column = 1; column <= columns; column++) {
                cells.add(rows.getString(column));
            }
        }
        if (!connection.getAutoCommit()) {
            connection.rollback();
        }
        return cells;
    }

    private static RelayException cannotUse(SQLException error) {
        return RelayException.failure("cannot use the application's database: " + error.getMessage(), error);
    }
}
