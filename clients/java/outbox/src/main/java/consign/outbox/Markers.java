package consign.outbox;

import java.security.SecureRandom;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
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
        "the transaction ended inside the handler: do not roll back or hide a database error. "
        + "If consumed_operation has row security, it needs a policy for UPDATE";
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
    private static final String POSTGRES_INSERT = INSERT + " ON CONFLICT DO NOTHING RETURNING 1";
    private static final String INTO_COPY =
        "INTO @consumed_operation (consumer_name, business_key, event_id, fingerprint, comparison_version)";
    // Follows the marker's INSERT. If the marker exists, the result has no row, and otherwise the number of new copies.
    // The copy reads the marker's RETURNING, so it waits with the lock timeout that RETURNING has restored.
    private static final String POSTGRES_COPY = """
        copied AS (INSERT %s SELECT ?, ?, ?, ?, 0 FROM marker ON CONFLICT DO NOTHING RETURNING 1)
        SELECT (SELECT count(*) FROM copied) FROM marker""".formatted(INTO_COPY);
    // consign's own markers and copies have a version, and prove no effect by themselves.
    private static final String SELECT_OTHER = SELECT + " AND comparison_version IS NULL";
    private static final String FINISH = """
        UPDATE @consumed_operation SET fingerprint = ?
        WHERE consumer_name = ? AND business_key = ? AND fingerprint = ?""";
    // Extends FINISH. Both sides name a whole primary key, so MySQL locks no gap. PostgreSQL would scan a young table
    // for this condition, and a prepared statement would keep that plan.
    private static final String OR_COPY = " OR consumer_name = ? AND business_key = ? AND fingerprint = ?";
    private static final String MARKER_GONE = "consign: the marker of this attempt is gone";
    // Without the marker, the cast fails, and PostgreSQL skips a COMMIT that was sent with the statement.
    private static final String REQUIRE_MARKER =
        " SELECT CAST(COALESCE((SELECT '1' FROM marker), '" + MARKER_GONE + "') AS integer)";
    private static final String IN_FAILED_TRANSACTION = "25P02";
    // The constant condition keeps MySQL from locking a gap.
    private static final String UPDATE_NOTHING = "UPDATE @consumed_operation SET fingerprint = NULL WHERE 1 = 0";

    /** {@code ownId} is the event's own id, from which the id of a direct push can differ. */
    record Marker(String consumer, String key, String eventId, String fingerprint, String typed, boolean isPushed,
            String ownId) {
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

    /** Whose transaction an attempt runs in. Only an own transaction commits right after the attempt. */
    private enum Scope { OWN, JOINED, PROBE }

    /** {@code existing} has the fingerprint of the marker that prevented the INSERT, or else is empty. */
    private record Insertion(List<String> existing, boolean hasCopy) {}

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

    /**
     * Runs the effect unless the key has a marker. After an exception, the caller must roll back. A transaction that
     * is not joined may have committed when this method returns, so the effect must include every check.
     */
    Claim apply(Connection connection, Marker marker, boolean isJoined, Effect effect) throws Exception {
        return apply(connection, marker, isJoined ? Scope.JOINED : Scope.OWN, null, effect);
    }

    /** Applies a push from a consumer of a queue. That consumer would take a copy for its own marker. */
    Claim applyFromQueue(Marker marker, Inbox.JdbcTask<Exception> task) throws Exception {
        // On MySQL, this read would fix the snapshot of the handler's transaction, or lock a gap.
        var other = store.inTransaction(each ->
            store.query(each, Pgpool.onPrimary(SELECT_OTHER, each), marker.otherName(), marker.otherKey()));
        return store.inTransaction(each -> apply(each, marker, Scope.OWN, other, () -> task.run(each)));
    }

    /** Writes a copy, unless {@code knownOther} has the result of reading the other name. */
    private Claim apply(Connection connection, Marker marker, Scope scope, List<String> knownOther, Effect effect)
            throws Exception {
        Boolean known = mayUpdate;
        boolean isProvisional = known != null ? known : probeUpdate(connection);
        String first = isProvisional ? PROVISIONAL + randomHex() : marker.fingerprint();
        boolean isJoined = scope == Scope.JOINED;
        var dialect = Dialect.of(connection);

        var insertion = dialect == Dialect.POSTGRES
            ? insertOnPostgres(connection, marker, first, knownOther == null)
            : insertOneByOne(connection, marker, first, knownOther == null, isJoined, isProvisional);
        if (!insertion.existing().isEmpty()) {
            return compare(marker, insertion.existing().get(0));
        }
        mayUpdate = isProvisional;
        if (known == null && !isProvisional) {
            warnings.warn("the database account may not update markers, so the inbox cannot recognize a partly applied "
                + "message: run GRANT UPDATE ON %s TO the account, and restart", store.qualify("@consumed_operation"));
        }

        var other = knownOther != null ? knownOther : List.<String>of();
        if (knownOther == null && !insertion.hasCopy()) {
            String lock = dialect == Dialect.MYSQL && (isJoined || isProvisional) ? " LOCK IN SHARE MODE" : "";
            other = store.query(connection, SELECT_OTHER + lock, marker.otherName(), marker.otherKey());
        }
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
        if (!isProvisional) {
            requireIntact(connection, each -> !store.query(each, SELECT, marker.consumer(), marker.key()).isEmpty());
        } else if (dialect == Dialect.POSTGRES) {
            boolean commits = scope == Scope.OWN && store.mayCommitWithStatement(connection);
            finishOnPostgres(connection, marker, first, insertion.hasCopy(), commits);
        } else {
            String update = insertion.hasCopy() ? FINISH + OR_COPY : FINISH;
            var values = values(marker.fingerprint(), marker.consumer(), marker.key(), first);
            if (insertion.hasCopy()) {
                Collections.addAll(values, marker.otherName(), marker.otherKey(), first);
            }
            int rows = insertion.hasCopy() ? 2 : 1;
            requireIntact(connection, each -> store.update(each, update, values.toArray()) == rows);
        }
        return claim;
    }

    private static void requireIntact(Connection connection, Store.Work<Boolean> isIntact) throws Exception {
        try {
            if (!isIntact.run(connection)) {
                throw new IllegalStateException(BROKEN_TRANSACTION);
            }
        } catch (SQLException error) {
            throw new IllegalStateException(BROKEN_TRANSACTION, error);
        }
    }

    private void finishOnPostgres(Connection connection, Marker marker, String first, boolean hasCopy, boolean commits)
            throws SQLException {
        String updates = "WITH marker AS (" + FINISH + " RETURNING 1)";
        var values = values(marker.fingerprint(), marker.consumer(), marker.key(), first);
        if (hasCopy) {
            updates += ", copied AS (" + FINISH + ")";
            Collections.addAll(values, marker.fingerprint(), marker.otherName(), marker.otherKey(), first);
        }

        try {
            store.execute(connection, updates + REQUIRE_MARKER + (commits ? "; COMMIT" : ""), values.toArray());
        } catch (SQLException error) {
            if (String.valueOf(error.getMessage()).contains(MARKER_GONE)) {
                throw new IllegalStateException(BROKEN_TRANSACTION);
            } else if (IN_FAILED_TRANSACTION.equals(error.getSQLState())) {
                throw new IllegalStateException(BROKEN_TRANSACTION, error);
            }
            throw error; // such as a deferred constraint, a serialization failure or a lost connection
        }
    }

    /** Returns whether the key has a marker under either name. */
    boolean exists(Connection connection, Marker marker) throws SQLException {
        String either = Pgpool.onPrimary(SELECT + " UNION ALL " + SELECT_OTHER, connection);
        return !store.query(connection, either, marker.consumer(), marker.key(), marker.otherName(), marker.otherKey())
            .isEmpty();
    }

    Found find(Marker marker) throws Exception {
        var rows = store.inTransaction(connection ->
            store.query(connection, Pgpool.onPrimary(SELECT, connection), marker.consumer(), marker.key()));
        return rows.isEmpty() ? Found.NONE : isProvisional(rows.get(0)) ? Found.PROVISIONAL : Found.FINAL;
    }

    /** Throws unless the database accepts a new marker now. */
    void probe(String consumer) throws Exception {
        store.inTransaction(connection -> {
            var marker = new Marker(consumer, "probe:" + randomHex(), null, null, null, false, null);
            apply(connection, marker, Scope.PROBE, null, () -> {});
            connection.rollback();
            return null;
        });
    }

    /** Waits for a transaction that inserts the marker, or a row under the copy's name. */
    private Insertion insertOnPostgres(Connection connection, Marker marker, String fingerprint, boolean needsCopy)
            throws SQLException {
        String insert = marker.isPushed() ? LockWait.LIMITED_POSTGRES_INSERT : POSTGRES_INSERT;
        var values = values(marker.consumer(), marker.key(), marker.eventId(), fingerprint);
        if (needsCopy) {
            insert = "WITH marker AS (" + insert + "), " + POSTGRES_COPY;
            Collections.addAll(values, marker.otherName(), marker.otherKey(), marker.eventId(), fingerprint);
        }

        try {
            var rows = store.query(connection, insert, values.toArray());
            if (!rows.isEmpty()) {
                return new Insertion(List.of(), needsCopy && rows.get(0).equals("1"));
            }
        } catch (SQLException error) {
            if (marker.isPushed()) {
                LockWait.throwIfLocked(error);
            }
            throw error;
        }

        var existing = store.query(connection, SELECT, marker.consumer(), marker.key());
        if (existing.isEmpty()) {
            throw new SQLException("the marker was deleted while it was being read");
        }
        return new Insertion(existing, false);
    }

    /** Does the same as {@link #insertOnPostgres}, with a statement for each row. */
    private Insertion insertOneByOne(Connection connection, Marker marker, String fingerprint, boolean needsCopy,
            boolean isJoined, boolean mayLock) throws Exception {
        boolean isMysql = Dialect.of(connection) == Dialect.MYSQL;
        Store.Work<List<String>> insert = each -> insert(each, marker, fingerprint, isJoined, mayLock);
        boolean limitsSession = marker.isPushed() && isMysql;
        var existing = limitsSession ? LockWait.limitOnMysql(connection, insert) : insert.run(connection);
        if (!existing.isEmpty() || !needsCopy) {
            return new Insertion(existing, false);
        }

        // IGNORE hides only a duplicate, because the table has just accepted these values.
        String into = INTO_COPY + " VALUES (?, ?, ?, ?, 0)";
        String copy = isMysql ? "INSERT IGNORE " + into : "INSERT " + into + " ON CONFLICT DO NOTHING";
        int rows = store.update(connection, copy, marker.otherName(), marker.otherKey(), marker.eventId(), fingerprint);
        return new Insertion(List.of(), rows == 1);
    }

    /** Returns the fingerprint of the existing marker, or nothing if this call inserted the marker. */
    private List<String> insert(Connection connection, Marker marker, String fingerprint, boolean isJoined,
            boolean mayLock) throws SQLException {
        Object[] values = {marker.consumer(), marker.key(), marker.eventId(), fingerprint};
        var dialect = Dialect.of(connection);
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

    /** Returns a list that can grow, and can have nulls. */
    private static List<Object> values(Object... values) {
        return new ArrayList<>(Arrays.asList(values));
    }

    private static Claim compare(Marker marker, String existing) {
        if (isProvisional(existing)) {
            return Claim.PARTLY_APPLIED;
        }
        return Key.isSameOperation(marker.fingerprint(), marker.typed(), existing) ? Claim.DUPLICATE : Claim.CONFLICT;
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
