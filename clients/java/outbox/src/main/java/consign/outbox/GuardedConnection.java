package consign.outbox;

import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Set;
import java.util.concurrent.locks.ReentrantLock;
import java.util.regex.Pattern;

/** The connection that a handler receives. It cannot end the transaction, and stops working when the attempt ends. */
final class GuardedConnection implements AutoCloseable {
    private static final String REFUSAL =
        "a handler must not begin, commit or roll back a transaction: return to commit, throw to roll back, or use a "
        + "savepoint";
    private static final Pattern TRANSACTION_CONTROL = Pattern.compile("""
        (?: [\\s;]++ | --[^\\n]*+ | \\#[^\\n]*+ | /\\*.*?\\*/ )*+
        (?: COMMIT | END | ABORT | BEGIN (?! \\s+ NOT \\b) | (?: START | PREPARE ) \\s+ TRANSACTION
          | ROLLBACK (?! \\s+ (?: WORK \\s+ | TRANSACTION \\s+ )? TO \\b)
          | SET \\s+ (?: SESSION \\s+ | @@ (?: SESSION \\. )? )? AUTOCOMMIT ) \\b""",
        Pattern.CASE_INSENSITIVE | Pattern.COMMENTS | Pattern.DOTALL);
    private static final Set<String> TAKES_SQL = Set.of("prepareStatement", "prepareCall", "execute", "executeQuery",
        "executeUpdate", "executeLargeUpdate", "addBatch");

    final Connection connection;
    private final Connection original;
    // Makes the end of the attempt wait for a statement that another thread has started.
    private final ReentrantLock lock = new ReentrantLock();
    private volatile boolean hasEnded;
    private volatile boolean wasUsed;
    private volatile boolean hasRefused;

    GuardedConnection(Connection target) {
        original = target;
        connection = guard(Connection.class, target);
    }

    boolean wasUsed() {
        return wasUsed;
    }

    /** A handler that hid the refusal of its ROLLBACK would otherwise commit what it meant to undo. */
    void checkNothingWasRefused() {
        if (hasRefused) {
            throw new IllegalStateException(REFUSAL);
        }
    }

    @Override
    public void close() {
        hasEnded = true;
        lock.lock();
        lock.unlock();
    }

    private <T> T guard(Class<T> type, Object target) {
        return type.cast(Proxy.newProxyInstance(GuardedConnection.class.getClassLoader(), new Class<?>[] {type},
            (proxy, method, arguments) -> switch (method.getName()) {
                case "equals" -> proxy == arguments[0];
                case "hashCode", "toString", "cancel" -> forward(target, method, arguments);
                case "isClosed" -> hasEnded || (Boolean) forward(target, method, arguments);
                case "close" -> type == Connection.class ? null : forward(target, method, arguments);
                case "getConnection" -> connection;
                default -> call(target, method, arguments);
            }));
    }

    private Object call(Object target, Method method, Object[] arguments) throws Throwable {
        lock.lock();
        try {
            if (hasEnded) {
                throw new SQLException("the handler's transaction has ended: finish all work before the handler ends");
            }
            if (controlsTransaction(method.getName(), arguments)) {
                hasRefused = true;
                throw new SQLException(REFUSAL);
            }
            wasUsed = true;
            Object result = forward(target, method, arguments);
            if (rollsBackToSavepoint(method.getName(), arguments)) {
                Pgpool.stayOnPrimary(original);
            }
            return Statement.class.isAssignableFrom(method.getReturnType())
                ? guard(method.getReturnType(), result) : result;
        } finally {
            lock.unlock();
        }
    }

    private static boolean controlsTransaction(String method, Object[] arguments) {
        if (arguments == null) {
            return method.equals("commit") || method.equals("rollback");
        }
        return method.equals("setAutoCommit") && arguments[0].equals(true)
            || TAKES_SQL.contains(method) && arguments[0] instanceof String sql
                && TRANSACTION_CONTROL.matcher(sql).lookingAt();
    }

    private static boolean rollsBackToSavepoint(String method, Object[] arguments) {
        return arguments != null && (method.equals("rollback")
            || method.startsWith("execute") && arguments[0] instanceof String sql && Pgpool.rollsBackToSavepoint(sql));
    }

    private static Object forward(Object target, Method method, Object[] arguments) throws Throwable {
        try {
            return method.invoke(target, arguments);
        } catch (InvocationTargetException wrapper) {
            throw wrapper.getCause();
        }
    }
}
