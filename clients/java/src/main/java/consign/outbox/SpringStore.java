package consign.outbox;

import java.lang.reflect.UndeclaredThrowableException;
import java.sql.Connection;
import javax.sql.DataSource;
import org.springframework.jdbc.core.ConnectionCallback;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** A store on Spring's transactions. The {@code @Transactional} methods that a handler calls join its transaction. */
public final class SpringStore extends Store {
    private final TransactionTemplate transactions;

    public SpringStore(DataSource dataSource, PlatformTransactionManager transactionManager) {
        this(dataSource, transactionManager, Options.DEFAULT);
    }

    public SpringStore(DataSource dataSource, PlatformTransactionManager transactionManager, Options options) {
        super(dataSource, options);
        transactions = new TransactionTemplate(transactionManager);
        // In a caller's transaction, the message would be acknowledged before the commit.
        transactions.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRES_NEW);
    }

    /** Writes an event in the current transaction, and returns the event's id. */
    public String emit(Event event) {
        var connection = connection();
        // The template translates an SQLException into Spring's exceptions.
        return new JdbcTemplate(dataSource).execute((ConnectionCallback<String>) ignored -> emit(connection, event));
    }

    /** Returns the connection of the current transaction, as the test helpers need it. Do not close it. */
    public Connection connection() {
        if (!TransactionSynchronizationManager.isActualTransactionActive()
                || !TransactionSynchronizationManager.hasResource(dataSource)) {
            throw new IllegalTransactionStateException(
                "the store's DataSource has no transaction: call this from a @Transactional method");
        }
        return DataSourceUtils.getConnection(dataSource);
    }

    @Override
    <T> T inTransaction(Work<T> work) throws Exception {
        try {
            return transactions.execute(status -> {
                try {
                    T value = work.run(connection());
                    if (status.isRollbackOnly()) { // the template could roll back without an exception
                        throw new IllegalStateException(Inbox.BROKEN_TRANSACTION);
                    }
                    return value;
                } catch (RuntimeException error) {
                    throw error;
                } catch (Exception error) {
                    throw new UndeclaredThrowableException(error);
                }
            });
        } catch (UndeclaredThrowableException wrapper) {
            throw wrapper.getCause() instanceof Exception cause ? cause : wrapper;
        }
    }
}
