package conformance;

import consign.outbox.EmitOptions;
import consign.outbox.Event;
import consign.outbox.Inbox;
import consign.outbox.OnceKey;
import consign.outbox.PushServlet;
import consign.outbox.Store;
import jakarta.servlet.Servlet;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import javax.sql.DataSource;

record OnJdbc(DataSource dataSource, Store store) implements Library {
    @Override
    public Servlet servlet(Inbox inbox, String secret) {
        return new PushServlet(inbox, secret);
    }

    @Override
    public <T> T inTransaction(Work<T> work) throws Exception {
        try (var connection = dataSource.getConnection()) { // the pool rolls back what is not committed
            connection.setAutoCommit(false);
            T value = work.run(connection);
            connection.commit();
            return value;
        }
    }

    @Override
    public void execute(Connection connection, String sql) throws SQLException {
        try (var statement = connection.createStatement()) {
            statement.execute(sql);
        }
    }

    @Override
    public String emit(Connection connection, Event event, EmitOptions options) throws SQLException {
        return store.emit(connection, event, options);
    }

    @Override
    public List<String> emitMany(Connection connection, List<Event> events) throws SQLException {
        return store.emitMany(connection, events);
    }

    @Override
    public Store createStore(Store.Options options) {
        return new Store(dataSource, options);
    }

    @Override
    public boolean once(Inbox inbox, Connection joined, OnceKey key, Inbox.JdbcTask<Exception> task) throws Exception {
        return joined == null ? inbox.once(key, task) : inbox.once(joined, key, task::run);
    }
}
