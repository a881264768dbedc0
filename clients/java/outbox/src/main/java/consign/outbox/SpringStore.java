package consign.outbox;

import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_SUPPORTS;

import java.lang.reflect.UndeclaredThrowableException;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.Objects;
import java.util.function.Consumer;
import javax.sql.DataSource;
import org.springframework.jdbc.UncategorizedSQLException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.TransactionSystemException;
import org.springframework.transaction.support.DefaultTransactionDefinition;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** A store on Spring's transactions. The {@code @Transactional} methods that a handler calls join its transaction. */
public final class SpringStore extends Store {
    /** The store whose transaction the thread's handler runs in. */
    static final ThreadLocal<SpringStore> HANDLING = new ThreadLocal<>();

    private final PlatformTransactionManager transactionManager;
    private final TransactionTemplate newTransactions;
    private final Inspector inspector;
    private final JdbcTemplate jdbc;

    /** Converts payloads with Jackson 3's default mapper. The auto-configured store has the application's mapper. */
    public SpringStore(DataSource dataSource, PlatformTransactionManager transactionManager) {
        this(dataSource, transactionManager, new DefaultCodec(), null);
    }

    public SpringStore(DataSource dataSource, PlatformTransactionManager transactionManager, Options options) {
        this(dataSource, transactionManager, new Jackson3Codec(options.mapper()), options.schema());
    }

    /** Takes the schema of consign's tables, or null for the connection's default. */
    public SpringStore(DataSource dataSource, PlatformTransactionManager transactionManager, Codec codec,
            String schema) {
        this(dataSource, transactionManager, codec, schema, TransactionDefinition.withDefaults());
    }

    private SpringStore(DataSource dataSource, PlatformTransactionManager transactionManager, Codec codec,
            String schema, TransactionDefinition definition) {
        // Transaction managers bind their connection to the proxy's target.
        super(dataSource instanceof TransactionAwareDataSourceProxy proxy ? proxy.getTargetDataSource() : dataSource,
            codec, schema);
        this.transactionManager = Objects.requireNonNull(transactionManager, "transactionManager");
        newTransactions = new TransactionTemplate(transactionManager, definition);
        // In a caller's transaction, the message would be acknowledged before the commit.
        newTransactions.setPropagationBehavior(PROPAGATION_REQUIRES_NEW);
        inspector = new Inspector(this.dataSource);
        jdbc = new JdbcTemplate(this.dataSource);
    }

    /** Returns a store whose inboxes open their transactions with this isolation level, timeout and name. */
    public SpringStore withDefinition(TransactionDefinition definition) {
        if (definition.isReadOnly()) {
            throw new IllegalArgumentException("an inbox writes markers, so its transactions cannot be read-only");
        }
        if (definition.getIsolationLevel() != TransactionDefinition.ISOLATION_DEFAULT) {
            checkIsolation(definition.getIsolationLevel());
        }
        return new SpringStore(dataSource, transactionManager, codec, schema, definition);
    }

    @Override
    public SpringStore withIsolation(int level) {
        var definition = new DefaultTransactionDefinition(newTransactions);
        definition.setIsolationLevel(checkIsolation(level));
        return withDefinition(definition);
    }

    /** Writes an event in the current transaction, and returns the event's id. */
    public String emit(Event event) {
        return emit(event, EmitOptions.DEFAULT);
    }

    /** Writes an event with a delay, a routing key or a business key. */
    public String emit(Event event, EmitOptions options) {
        try {
            return emit(connection(), event, options);
        } catch (SQLException error) {
            throw translate(error);
        }
    }

    /** Writes many events in the current transaction, in their order, and returns their ids. */
    public List<String> emitMany(List<Event> events) {
        return emitMany(events, EmitOptions.DEFAULT);
    }

    /** Writes many events, which all get the options. */
    public List<String> emitMany(List<Event> events, EmitOptions options) {
        try {
            return emitMany(connection(), events, options);
        } catch (SQLException error) {
            throw translate(error);
        }
    }

    /** Returns the connection of the current transaction, as the test helpers need it. Do not close it. */
    public Connection connection() {
        var holder = holder();
        if (holder == null) {
            throw new IllegalTransactionStateException("the store's DataSource has no transaction: call this from a "
                + "@Transactional method whose transaction manager manages that DataSource");
        } else if (!TransactionSynchronizationManager.isSynchronizationActive()) {
            throw Completion.refusal();
        }
        return holder.getConnection();
    }

    RuntimeException translate(SQLException error) {
        // Spring 6 leaves the cause out of the message, although it may name a missing table.
        String task = "consign: " + error.getMessage();
        RuntimeException translated = jdbc.getExceptionTranslator().translate(task, null, error);
        return translated != null ? translated : new UncategorizedSQLException("consign", null, error);
    }

    @Override
    void checkWillCommit(Connection connection, String subject) {
        if (TransactionSynchronizationManager.getResource(dataSource) instanceof ConnectionHolder bound
                && bound.getConnectionHandle() != null && bound.getConnection() == connection) {
            connection(); // throws unless a transaction owns the bound connection
            Completion.check(subject);
        }
    }

    @Override
    boolean isInTransaction() {
        return holder() != null && Completion.phase() != Completion.Phase.ENDED;
    }

    boolean isInForeignTransaction() {
        return TransactionSynchronizationManager.isActualTransactionActive() && holder() == null
            && Completion.phase() == Completion.Phase.OPEN;
    }

    @Override
    <T> T inTransaction(Work<T> work) throws Exception {
        return execute(newTransactions, work, status -> {});
    }

    /** The transaction manager still flushes and calls its synchronizations, which can refuse the commit. */
    @Override
    boolean mayCommitWithStatement(Connection connection) {
        return false;
    }

    @Override
    <T> T inCurrentTransaction(Work<T> work) throws Exception {
        return execute(new TransactionTemplate(transactionManager), connection -> {
            Completion.check("the work of once()");
            return work.run(connection);
        }, SpringStore::flush);
    }

    /** Sends the changes that JPA and MyBatis hold back, so that their errors come before the caller's ack. */
    private static void flush(TransactionStatus status) {
        for (var synchronization : TransactionSynchronizationManager.getSynchronizations()) {
            // MyBatis ignores flush(), and sends its batch in this callback.
            if (synchronization.getClass().getName().startsWith("org.mybatis.")) {
                synchronization.beforeCommit(false);
            }
        }
        status.flush();
    }

    @Override
    <T> T rehearse(Connection connection, Work<T> work) throws Exception {
        var holder = holder();
        if (holder == null) {
            return super.rehearse(connection, work);
        }
        // This status only participates in the test's transaction, so it needs no commit.
        var status = transactionManager.getTransaction(new DefaultTransactionDefinition(PROPAGATION_SUPPORTS));
        status.flush();
        var earlier = TransactionSynchronizationManager.getSynchronizations();
        // An earlier step of the test may have failed on purpose. Only JPA's own flag cannot be reset.
        boolean wasRollbackOnly = holder.isRollbackOnly();
        holder.resetRollbackOnly();
        boolean staysRollbackOnly = status.isRollbackOnly();
        try {
            T value = work.run(connection);
            for (var synchronization : TransactionSynchronizationManager.getSynchronizations()) {
                if (!earlier.contains(synchronization)) {
                    synchronization.beforeCommit(false);
                }
            }
            flush(status);
            if (holder.isRollbackOnly() || status.isRollbackOnly() && !staysRollbackOnly) {
                throw new IllegalStateException(Markers.BROKEN_TRANSACTION);
            }
            return value;
        } finally {
            holder.resetRollbackOnly();
            if (wasRollbackOnly) {
                holder.setRollbackOnly();
            }
        }
    }

    private <T> T execute(TransactionTemplate template, Work<T> work, Consumer<TransactionStatus> finish)
            throws Exception {
        var outer = HANDLING.get();
        HANDLING.set(this);
        try {
            return template.execute(status -> {
                if (status.isRollbackOnly()) { // it may hold the marker of the attempt that failed
                    throw new IllegalTransactionStateException("the transaction is already rollback-only: retry in a "
                        + "new one. If the listener container has a transaction manager, remove it, and make the "
                        + "listener @Transactional");
                }
                try {
                    T value = work.run(connection());
                    if (status.isRollbackOnly()) { // the template could roll back without an exception
                        throw new IllegalStateException(Markers.BROKEN_TRANSACTION);
                    }
                    finish.accept(status);
                    return value;
                } catch (RuntimeException error) {
                    throw error;
                } catch (Exception error) {
                    throw new UndeclaredThrowableException(error);
                }
            });
        } catch (UndeclaredThrowableException wrapper) {
            throw wrapper.getCause() instanceof Exception cause ? cause : wrapper;
        } catch (TransactionSystemException failedRollback) {
            // The work's own error may say why the connection was lost.
            if (failedRollback.getApplicationException() != null) {
                failedRollback.addSuppressed(failedRollback.getApplicationException());
            }
            throw failedRollback;
        } finally {
            HANDLING.set(outer);
        }
    }

    /** Returns the holder of the DataSource's transaction, or null. */
    private ConnectionHolder holder() {
        // A query in another DataSource's transaction binds a connection too, which nothing commits. Spring marks that
        // holder as synchronized and not as active. JPA's holder has neither mark.
        return TransactionSynchronizationManager.isActualTransactionActive()
            && TransactionSynchronizationManager.getResource(dataSource) instanceof ConnectionHolder bound
            && (!bound.isSynchronizedWithTransaction() || inspector.isActive()) ? bound : null;
    }

    /** Reads a flag that Spring shows only to a transaction manager. */
    private static final class Inspector extends DataSourceTransactionManager {
        private static final long serialVersionUID = 1L;

        Inspector(DataSource dataSource) {
            super(dataSource);
        }

        boolean isActive() {
            return isExistingTransaction(doGetTransaction());
        }
    }
}
