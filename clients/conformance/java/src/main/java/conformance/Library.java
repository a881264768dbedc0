package conformance;

import consign.outbox.Event;
import consign.outbox.Inbox;
import consign.outbox.Store;
import jakarta.servlet.Servlet;
import java.sql.Connection;
import java.sql.SQLException;

/** What differs between plain JDBC and Spring. */
interface Library {
    interface Work<T> {
        T run(Connection connection) throws Exception;
    }

    Store store();

    Servlet servlet(Inbox inbox, String secret);

    <T> T inTransaction(Work<T> work) throws Exception;

    void execute(Connection connection, String sql) throws SQLException;

    String emit(Connection connection, Event event) throws SQLException;
}
