package consign.outbox;

import java.sql.Connection;
import java.sql.SQLException;

/** Runs work inside a transaction that the caller owns, and undoes the work if it fails. */
record Savepoints(Connection connection) implements Store.Transactions {
    @Override
    public <T> T run(Store.Work<T> work) throws Exception {
        var savepoint = connection.setSavepoint();
        try {
            T value = work.run(connection);
            connection.releaseSavepoint(savepoint);
            return value;
        } catch (Exception | Error error) {
            try {
                connection.rollback(savepoint);
                Pgpool.stayOnPrimary(connection);
            } catch (SQLException gone) {
                // The transaction ended inside the work, as at a deadlock on MySQL.
                error.addSuppressed(gone);
                preventCommit(error);
            }
            throw error;
        }
    }

    /** On an open connection, the caller's COMMIT would succeed without the transaction's earlier changes. */
    private void preventCommit(Throwable error) {
        try {
            connection.rollback();
            connection.abort(Runnable::run);
        } catch (SQLException suppressed) {
            error.addSuppressed(suppressed);
        }
    }
}
