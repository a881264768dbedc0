package conformance;

import com.zaxxer.hikari.HikariDataSource;
import com.zaxxer.hikari.pool.HikariPool;
import java.sql.Connection;
import java.sql.SQLException;

/** A pool that a test can make impatient at once. Hikari applies a new timeout only every 30 seconds. */
final class Pool extends HikariDataSource {
    private static final long SHORT_WAIT_MS = 250;

    private volatile boolean isImpatient;

    void setImpatient(boolean value) {
        isImpatient = value;
    }

    @Override
    public Connection getConnection() throws SQLException {
        if (isImpatient && getHikariPoolMXBean() instanceof HikariPool started) {
            return started.getConnection(SHORT_WAIT_MS);
        }
        return super.getConnection();
    }
}
