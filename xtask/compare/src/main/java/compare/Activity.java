package compare;

import java.sql.SQLException;

/** The database's own counts of statements and transactions. MySQL has them only for the whole server. */
record Activity(long statements, long commits, long rollbacks) {
    /**
     * PostgreSQL counts statements only with this extension, which it loads at its start. The extension counts a
     * prepared utility statement, such as COMMIT or SET, only at its first execution.
     */
    static final String POSTGRES_EXTENSION = "pg_stat_statements";

    static Activity read(Database database) throws SQLException {
        if (database.kind == Database.Kind.MYSQL) {
            // The last two count the statements COMMIT and ROLLBACK, and so omit transactions in autocommit mode.
            return new Activity(
                    database.mysqlStatus("Questions"),
                    database.mysqlStatus("Com_commit"),
                    database.mysqlStatus("Com_rollback"));
        }
        String transactions = "SELECT %s FROM pg_stat_database WHERE datname = current_database()";
        database.execute("CREATE EXTENSION IF NOT EXISTS " + POSTGRES_EXTENSION + " SCHEMA public");
        return new Activity(
                database.number("""
                        SELECT SUM(calls) FROM public.pg_stat_statements(false) JOIN pg_database ON oid = dbid
                        WHERE datname = current_database()"""),
                database.number(transactions.formatted("xact_commit")),
                database.number(transactions.formatted("xact_rollback")));
    }

    Activity since(Activity start) {
        return new Activity(statements - start.statements, commits - start.commits, rollbacks - start.rollbacks);
    }

    double rollbackPercent() {
        return 100.0 * rollbacks / Math.max(1, commits + rollbacks);
    }
}
