package consign.outbox;

import java.sql.Connection;
import java.sql.SQLException;

/** The kind of a connection's database. An unknown one gets standard SQL. */
enum Dialect {
    POSTGRES, MYSQL, OTHER;

    static Dialect of(Connection connection) throws SQLException {
        return switch (connection.getMetaData().getDatabaseProductName()) {
            case "PostgreSQL" -> POSTGRES;
            case "MySQL", "MariaDB" -> MYSQL;
            default -> OTHER;
        };
    }
}
