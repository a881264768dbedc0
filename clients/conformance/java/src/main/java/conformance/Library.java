package conformance;

import consign.outbox.EmitOptions;
import consign.outbox.Event;
import consign.outbox.Inbox;
import consign.outbox.OnceKey;
import consign.outbox.Store;
import jakarta.servlet.Servlet;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;

/** What differs between plain JDBC and Spring. */
interface Library {
    interface Work<T> {
        T run(Connection connection) throws Exception;
    }

    Store store();

    Servlet servlet(Inbox inbox, String secret);

    <T> T inTransaction(Work<T> work) throws Exception;

    void execute(Connection connection, String sql) throws SQLException;

    String emit(Connection connection, Event event, EmitOptions options) throws SQLException;

    List<String> emitMany(Connection connection, List<Event> events) throws SQLException;

    /** Returns another store on the same transactions. */
    Store createStore(Store.Options options);

    /** Joins the transaction of {@code joined}, unless that is null. */
    boolean once(Inbox inbox, Connection joined, OnceKey key, Inbox.JdbcTask<Exception> task) throws Exception;
}
