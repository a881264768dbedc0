package compare;

import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.sql.Statement;

/**
 * One connection of the application. A transaction inserts an order and its event. For Debezium it also deletes the
 * event again, as Debezium's own outbox library does. For River it also sends the notification of River's client.
 */
final class Producer implements AutoCloseable {
    private final Contender contender;
    private final EventIds ids;
    private final Connection connection;
    private final PreparedStatement order;
    /** Null for the contender without an outbox. */
    private final PreparedStatement event;
    /** The statement after the event's INSERT, or null. */
    private final PreparedStatement followUp;

    Producer(Database database, Contender contender) throws SQLException {
        this.contender = contender;
        ids = database.ids;
        connection = database.connect();
        connection.setAutoCommit(false);
        order = connection.prepareStatement("INSERT INTO orders VALUES (?, 7, 1999)");
        if (contender == Contender.NO_OUTBOX) {
            event = null;
            followUp = null;
        } else if (contender.isRiver()) {
            event = connection.prepareStatement(RiverRelay.INSERT_ONE);
            followUp = connection.prepareStatement(RiverRelay.NOTIFY);
        } else if (contender.hasSourceTable()) {
            event = connection.prepareStatement(SourceTable.INSERT_ONE);
            followUp = null;
        } else {
            event = connection.prepareStatement(contender.insert() + "VALUES (?, 'order', ?, 'OrderPaid', ?)");
            followUp = contender == Contender.DEBEZIUM
                    ? connection.prepareStatement("DELETE FROM " + contender.table() + " WHERE id = ?")
                    : null;
        }
    }

    /** Runs one transaction. Returns when it sent the COMMIT, because the event can arrive before that returns. */
    long commit(int number) throws SQLException {
        order.setLong(1, number);
        order.execute();

        String key = String.valueOf(number);
        String payload = Events.payload(number);
        if (contender.isRiver()) {
            execute(event, payload);
            execute(followUp);
        } else if (contender.hasSourceTable()) {
            execute(event, key, payload);
        } else {
            String id = ids.next().toString();
            execute(event, id, key, payload);
            execute(followUp, id);
        }

        long nanos = System.nanoTime();
        // Connection.commit() would use a prepared statement, which the Activity of PostgreSQL omits.
        try (Statement commit = connection.createStatement()) {
            commit.execute("COMMIT");
        }
        return nanos;
    }

    private static void execute(PreparedStatement statement, String... values) throws SQLException {
        if (statement != null) {
            for (int index = 0; index < values.length; index++) {
                statement.setString(index + 1, values[index]);
            }
            statement.execute();
        }
    }

    @Override
    public void close() throws SQLException {
        connection.close();
    }
}
