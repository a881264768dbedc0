package consign.outbox;

import java.security.SecureRandom;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.HexFormat;
import java.util.List;
import java.util.Set;

/**
 * The marker protocol. A marker has a provisional fingerprint until the work has succeeded, so every process can
 * recognize a marker that a failed attempt committed.
 *
 * <p>A push's marker is under NAME:pushed, because a consumer of a queue has its own marker for the message under
 * NAME. {@code handle} and {@code once} use NAME. So that a key is applied once on either path, an attempt also writes
 * a <em>copy</em> of its marker under the other name, where every version of the package finds it.
 */
final class Markers {
    static final String BROKEN_TRANSACTION =
        "the transaction ended inside the handler: do not roll back or hide a database error";
    static final String PUSHED_SUFFIX = ":pushed";
    private static final String PROVISIONAL = "partial:";
    private static final int RANDOM_BYTES = 28;
    private static final SecureRandom RANDOM = new SecureRandom();
    // PostgreSQL's insufficient_privilege, and MySQL's denials for a table and for a column.
    private static final Set<String> DENIED = Set.of("42501", "1142", "1143");
    private static final String INSERT =
        "INSERT INTO @consumed_operation (consumer_name, business_key, event_id, fingerprint) VALUES (?, ?, ?, ?)";
    private static final String SELECT =
        "SELECT fingerprint FROM @consumed_operation WHERE consumer_name = ? AND business_key = ?";
    private static final String INTO_COPY = """
        INTO @consumed_operation (consumer_name, business_key, event_id, fingerprint, comparison_version)
        VALUES (?, ?, ?, ?, 0)""";
    // consign's own markers and copies have a version, and prove no effect by themselves.
    private static final String SELECT_OTHER = SELECT + " AND comparison_version IS NULL";
    private static final String FINISH = """
        UPDATE @consumed_operation SET fingerprint = ?
        WHERE consumer_name = ? AND business_key = ? AND fingerprint = ?""";
    // The constant condition keeps MySQL from locking a gap.
    private static final String UPDATE_NOTHING = "UPDATE @consumed_operation SET fingerprint = NULL WHERE 1 = 0";

    /** {@code ownId} is the event's own id, from which the id of a direct push can differ. */
    record Marker(String consumer, String key, String eventId, String fingerprint, boolean isPushed, String ownId) {
        /** Returns the key as the other path computes it, which would reject one that is too long. */
        String otherKey() {
            String other = eventId == null || ownId == null ? key : key.replace(eventId, ownId);
            return other.codePointCount(0, other.length()) <= Key.CHARACTERS_MAX ? other : key;
        }

        String otherName() {
            int length = consumer.length() - PUSHED_SUFFIX.length();
            return isPushed ? consumer.substring(0, length) : consumer + PUSHED_SUFFIX;
        }
    }

    enum Claim { APPLIED, DUPLICATE, CONFLICT, PARTLY_APPLIED }

    /** The state of a message's marker after a failed attempt. */
    enum Found { NONE, PROVISIONAL, FINAL }

    interface Effect {
        void run() throws Exception;
    }

    private final Store store;
    private final Warnings warnings;
    /** Null until the first marker was inserted. */
    private volatile Boolean mayUpdate;

    Markers(Store store, Warnings warnings) {
        this.store = store;
        this.warnings = warnings;
    }

    /** Runs the effect unless the key has a marker. After an exception, the caller must roll back. */
    Claim apply(Connection connection, Marker marker, boolean isJoined, Effect effect) throws Exception {
        return apply(connection, marker, isJoined, null, effect);
    }

    /** Applies a push from a consumer of a queue. That consumer would take a copy for its own marker. */
    Claim applyFromQueue(Marker marker, Inbox.JdbcTask<Exception> task) throws Exception {
        // On MySQL, this read would fix the snapshot of the handler's transaction, or lock a gap.
        var other = store.inTransaction(each -> store.query(each, SELECT_OTHER, marker.otherName(), marker.otherKey()));
        return store.inTransaction(each -> apply(each, marker, false, other, () -> task.run(each)));
    }

    /** Writes a copy, unless {@code knownOther} has the result of reading the other name. */
    private Claim apply(Connection connection, Marker marker, boolean isJoined, List<String> knownOther,
            Effect effect) throws Exception {
        Boolean known = mayUpdate;
        boolean isProvisional = known != null ? known : probeUpdate(connection);
        String first = isProvisional ? PROVISIONAL + randomHex() : marker.fingerprint();
        Store.Work<List<String>> insert = each -> insert(each, marker, first, isJoined, isProvisional);
        boolean limitsSession = marker.isPushed() && Dialect.of(connection) == Dialect.MYSQL;
        var existing = limitsSession ? LockWait.limitOnMysql(connection, insert) : insert.run(connection);
        if (!existing.isEmpty()) {
            return compare(marker, existing.get(0));
        }
        mayUpdate = isProvisional;
        if (known == null && !isProvisional) {
            warnings.warn("the database account may not update markers, so the inbox cannot recognize a partly applied "
                + "message: run GRANT UPDATE ON %s TO the account, and restart", store.qualify("@consumed_operation"));
        }

        var other = knownOther != null ? knownOther : insertCopy(connection, marker, first, isJoined || isProvisional);
        Claim claim = other.isEmpty() ? Claim.APPLIED : compare(marker, other.get(0));
        // Only an exception removes the new marker. A duplicate keeps it, because consign's verification looks for it.
        if (claim == Claim.CONFLICT) {
            throw new ConflictException();
        } else if (claim == Claim.PARTLY_APPLIED) {
            throw new PartlyAppliedException(null);
        } else if (claim == Claim.APPLIED) {
            effect.run();
        }

        // After an error that the effect hid, COMMIT can report success for a rolled-back transaction.
        boolean isIntact;
        try {
            isIntact = isProvisional
                ? store.update(connection, FINISH, marker.fingerprint(), marker.consumer(), marker.key(), first) == 1
                : !store.query(connection, SELECT, marker.consumer(), marker.key()).isEmpty();
        } catch (SQLException error) {
            throw new IllegalStateException(BROKEN_TRANSACTION, error);
        }
        if (!isIntact) {
            throw new IllegalStateException(BROKEN_TRANSACTION);
        }
        if (isProvisional && knownOther == null) {
            store.update(connection, FINISH, marker.fingerprint(), marker.otherName(), marker.otherKey(), first);
        }
        return claim;
    }

    Found find(Marker marker) throws Exception {
        var rows = store.inTransaction(connection -> store.query(connection, SELECT, marker.consumer(), marker.key()));
        return rows.isEmpty() ? Found.NONE : isProvisional(rows.get(0)) ? Found.PROVISIONAL : Found.FINAL;
    }

    /** Throws unless the database accepts a new marker now. */
    void probe(String consumer) throws Exception {
        store.inTransaction(connection -> {
            apply(connection, new Marker(consumer, "probe:" + randomHex(), null, null, false, null), false, () -> {});
            connection.rollback();
            return null;
        });
    }

    /** Returns the fingerprint of the existing marker, or nothing if this call inserted the marker. */
    private List<String> insert(Connection connection, Marker marker, String fingerprint, boolean isJoined,
            boolean mayLock) throws SQLException {
        Object[] values = {marker.consumer(), marker.key(), marker.eventId(), fingerprint};
        var dialect = Dialect.of(connection);
        if (dialect == Dialect.POSTGRES) {
            if (insertOnPostgres(connection, marker, values)) {
                return List.of();
            }
            var existing = store.query(connection, SELECT, marker.consumer(), marker.key());
            if (existing.isEmpty()) {
                throw new SQLException("the marker was deleted while it was being read");
            }
            return existing;
        }
        // A deadlock in the INSERT rolls back the caller's earlier changes too. The savepoint is then gone.
        var savepoint = isJoined ? connection.setSavepoint() : null;
        try {
            store.update(connection, INSERT, values);
            return List.of();
        } catch (SQLException error) {
            if (marker.isPushed()) {
                LockWait.throwIfLocked(error);
            }
            try {
                if (isJoined) {
                    connection.rollback(savepoint);
                }
                // The snapshot of a joined transaction can be older than the marker. Before MySQL 8.0.22, a locking
                // read needs more than the SELECT privilege.
                String lock = dialect == Dialect.MYSQL && (isJoined || mayLock) ? " LOCK IN SHARE MODE" : "";
                var existing = store.query(connection, SELECT + lock, marker.consumer(), marker.key());
                if (!existing.isEmpty()) {
                    return existing;
                }
            } catch (SQLException suppressed) {
                error.addSuppressed(suppressed);
            }
            throw error;
        }
    }

    /** Returns the fingerprint of the marker under the other name, if any. Waits for a transaction that inserts one. */
    private List<String> insertCopy(Connection connection, Marker marker, String fingerprint, boolean mayLock)
            throws SQLException {
        boolean isMysql = Dialect.of(connection) == Dialect.MYSQL;
        // IGNORE hides only a duplicate, because the table has just accepted these values.
        String insert = isMysql ? "INSERT IGNORE " + INTO_COPY : "INSERT " + INTO_COPY + " ON CONFLICT DO NOTHING";
        String key = marker.otherKey();
        if (store.update(connection, insert, marker.otherName(), key, marker.eventId(), fingerprint) == 1) {
            return List.of();
        }
        String lock = isMysql && mayLock ? " LOCK IN SHARE MODE" : "";
        return store.query(connection, SELECT_OTHER + lock, marker.otherName(), key);
    }

    /** Returns false if the marker exists. */
    private boolean insertOnPostgres(Connection connection, Marker marker, Object[] values) throws SQLException {
        if (!marker.isPushed()) {
            return store.update(connection, INSERT + " ON CONFLICT DO NOTHING", values) == 1;
        }
        try {
            return !store.query(connection, LockWait.LIMITED_POSTGRES_INSERT, values).isEmpty();
        } catch (SQLException error) {
            LockWait.throwIfLocked(error);
            throw error;
        }
    }

    private boolean probeUpdate(Connection connection) throws SQLException {
        var savepoint = connection.setSavepoint();
        try {
            store.update(connection, UPDATE_NOTHING);
            connection.releaseSavepoint(savepoint);
            return true;
        } catch (SQLException error) {
            if (!DENIED.contains(Failures.databaseCode(error))) {
                throw error;
            }
            connection.rollback(savepoint);
            return false;
        }
    }

    private static Claim compare(Marker marker, String existing) {
        if (isProvisional(existing)) {
            return Claim.PARTLY_APPLIED;
        }
        return Key.isSameOperation(marker.fingerprint(), existing) ? Claim.DUPLICATE : Claim.CONFLICT;
    }

    private static boolean isProvisional(String fingerprint) {
        return fingerprint != null && fingerprint.startsWith(PROVISIONAL);
    }

    private static String randomHex() {
        byte[] bytes = new byte[RANDOM_BYTES];
        RANDOM.nextBytes(bytes);
        return HexFormat.of().formatHex(bytes);
    }
}
