package consign.outbox;

import static java.nio.charset.StandardCharsets.UTF_8;

import consign.outbox.Markers.Marker;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;

/** The rows that count the runs of a key, and keep two of them apart. clients/tasks/README.md has the protocol. */
final class Runs {
    /** The statements have the same length. */
    static final Duration LEASE = Duration.ofSeconds(15);
    private static final String RUNNING = "running:";
    // PostgreSQL's codes, and then MySQL's.
    private static final Set<String> MISSING = Set.of("42P01", "1049", "1146");
    private static final Set<String> DENIED = Set.of("42501", "1044", "1142", "1143");

    /** The state of a key that no run holds. */
    enum State {
        FAILED("failed"), ENDING("ending"), UNKNOWN("unknown"), GIVEN_UP("given up");

        private final String text;

        State(String text) {
            this.text = text;
        }
    }

    /** What a push finds when it asks for a run. */
    sealed interface Begun permits Run, Ended, Obstacle {}

    /** Why a step has changed nothing: the key has a marker, or belongs to another push. */
    enum Obstacle implements Begun { MARKED, BUSY }

    /** No further run may begin. */
    record Ended(State state, boolean wasRunning) implements Begun {}

    static final class Run implements Begun {
        final Marker marker;
        /** From 1. */
        final int number;
        final String idempotencyKey;
        /** The row has this state for as long as the key belongs to this run. */
        private final String state;
        /** A value of {@link System#nanoTime} that is not later than the start of the lease. */
        volatile long leasedAt = System.nanoTime();
        /** While the transaction that has deleted the rows is open, their lock replaces the lease. */
        volatile boolean hasDeletedRows;
        /** A task has begun its finish, or was stopped. Its failure then says nothing about its call. */
        volatile boolean mayHaveSucceeded;

        private Run(Marker marker, int number, String idempotencyKey) {
            this.marker = marker;
            this.number = number;
            this.idempotencyKey = idempotencyKey;
            state = RUNNING + UUID.randomUUID().toString().replace("-", "");
        }
    }

    /** {@code idempotencyKey} applies unless an earlier run of the key has stored one. */
    record Request(Marker marker, Message message, int attempts, boolean isTask, String idempotencyKey) {}

    private record Row(int runs, String state, boolean hasLease) {}

    private final String inbox;
    private final Store store;
    private final Markers markers;
    /** At READ COMMITTED, a read after the row's lock sees the latest marker, and MySQL locks no gap. */
    private final Store own;

    Runs(String inbox, Store store, Markers markers) {
        this.inbox = inbox;
        this.store = store;
        this.markers = markers;
        own = new Store(store.dataSource, store.codec, store.schema)
            .withIsolation(Connection.TRANSACTION_READ_COMMITTED);
    }

    /** Counts a run and takes the key's lease, if a run may begin. */
    Begun begin(Request request) throws Exception {
        try {
            return own.inTransaction(connection -> {
                var first = new Run(request.marker(), 1, request.idempotencyKey());
                Row row = insertOrLock(connection, first);
                if (row == null) {
                    return Obstacle.BUSY;
                } else if (deleteIfMarked(connection, first.marker)) {
                    return Obstacle.MARKED;
                } else if (row.state().equals(first.state)) {
                    writeCall(connection, first, request.message().requeued());
                    return first;
                }
                return row.hasLease() ? Obstacle.BUSY : beginAgain(connection, request, row);
            });
        } catch (SQLException error) {
            throw explain(error);
        }
    }

    private Begun beginAgain(Connection connection, Request request, Row row) throws SQLException {
        var call = execute(connection, "read_call", request.marker(), Map.of()).cells();
        String[] stored = call.isEmpty() ? new String[] {"0", request.idempotencyKey()} : call.get(0).split(",");
        long seenRequeue = Long.parseLong(stored[0]);
        long requeued = request.message().requeued();
        boolean startsAnew = request.message().attempt() == 1 || requeued > seenRequeue;
        int runs = startsAnew ? 0 : row.runs();

        for (State last : List.of(State.ENDING, State.UNKNOWN, State.GIVEN_UP)) {
            if (!startsAnew && last.text.equals(row.state())) {
                return new Ended(last, false);
            }
        }
        if (runs >= request.attempts()) {
            var ended = new Ended(request.isTask() ? State.UNKNOWN : State.ENDING, row.state().startsWith(RUNNING));
            endRun(connection, request.marker(), runs, ended.state());
            return ended;
        }

        var run = new Run(request.marker(), runs + 1, stored[1]);
        execute(connection, "start_run", run.marker, Map.of("runs", run.number, "state", run.state));
        writeCall(connection, run, Math.max(requeued, seenRequeue));
        return run;
    }

    /** Returns false if the run has lost the key. */
    boolean renew(Run run) throws Exception {
        long beganAt = System.nanoTime();
        boolean isHeld = own.inTransaction(connection -> {
            execute(connection, "renew_run", run.marker, Map.of("state", run.state));
            return hasState(readRun(connection, "read_run", run.marker), run.state);
        });
        run.leasedAt = beganAt;
        return isHeld;
    }

    /** Deletes the rows in a handler's transaction. Returns false if the run has lost the key. */
    boolean take(Connection connection, Run run) throws SQLException {
        if (!hasState(readRun(connection, "lock_run", run.marker), run.state)) {
            return false;
        }
        execute(connection, "delete_rows", run.marker, Map.of());
        run.hasDeletedRows = true;
        return true;
    }

    void deleteInFinish(Connection connection, Run run) throws SQLException {
        run.hasDeletedRows = execute(connection, "delete_rows_in_finish", run.marker, Map.of()).changedRows() > 0;
    }

    /** Deletes the rows of a key that has a marker. */
    void forget(Marker marker) throws Exception {
        own.inTransaction(connection -> execute(connection, "delete_rows", marker, Map.of()));
    }

    /** Records a run without success, and returns null. After a COMMIT whose reply was lost, the key has a marker. */
    Obstacle end(Run run, State state, boolean counts) throws Exception {
        return own.inTransaction(connection -> {
            Row row = readRun(connection, "lock_run", run.marker);
            if (deleteIfMarked(connection, run.marker)) {
                return Obstacle.MARKED;
            } else if (!hasState(row, run.state)) {
                return Obstacle.BUSY;
            }
            endRun(connection, run.marker, counts ? run.number : run.number - 1, state);
            return null;
        });
    }

    /** Commits the callback together with the state "given up", and returns null, if the key still has this state. */
    Obstacle giveUp(Marker marker, State state, Inbox.JdbcTask<?> callback) throws Exception {
        return store.inTransaction(connection -> {
            Row row = readRun(connection, "lock_run", marker);
            if (deleteIfMarked(connection, marker)) {
                return Obstacle.MARKED;
            } else if (!hasState(row, state.text)) {
                return Obstacle.BUSY;
            }
            endRun(connection, marker, row.runs(), State.GIVEN_UP);
            callback.run(connection);

            // If the callback has caught an error, COMMIT can report success for a rolled-back transaction.
            if (!hasState(readRun(connection, "read_run", marker), State.GIVEN_UP.text)) {
                throw new IllegalStateException(Markers.BROKEN_TRANSACTION);
            }
            return null;
        });
    }

    /** Inserts the first run's row, unless the key has one. Returns null if another push has locked it. */
    private Row insertOrLock(Connection connection, Run first) throws SQLException {
        boolean mayInsert =
            Dialect.of(connection) == Dialect.POSTGRES || readRun(connection, "read_run", first.marker) == null;
        if (mayInsert
                && !execute(connection, "insert_run", first.marker, Map.of("state", first.state)).cells().isEmpty()) {
            return new Row(1, first.state, true);
        }
        return readRun(connection, "try_lock_run", first.marker);
    }

    /** Needs the run row's lock. Without it, another run could commit its marker after this read. */
    private boolean deleteIfMarked(Connection connection, Marker marker) throws SQLException {
        boolean isMarked = markers.exists(connection, marker);
        if (isMarked) {
            execute(connection, "delete_rows", marker, Map.of());
        }
        return isMarked;
    }

    private Row readRun(Connection connection, String statement, Marker marker) throws SQLException {
        var cells = execute(connection, statement, marker, Map.of()).cells();
        if (cells.isEmpty()) {
            return null;
        }
        String[] parts = cells.get(0).split(",", 3);
        return new Row(Integer.parseInt(parts[0]), parts[2], parts[1].equals("live") && parts[2].startsWith(RUNNING));
    }

    private static boolean hasState(Row row, String state) {
        return row != null && row.state().equals(state);
    }

    private void endRun(Connection connection, Marker marker, int runs, State state) throws SQLException {
        execute(connection, "end_run", marker, Map.of("runs", runs, "state", state.text));
    }

    private void writeCall(Connection connection, Run run, long requeued) throws SQLException {
        var values = Map.of("requeued", requeued, "idempotency_key", run.idempotencyKey);
        execute(connection, "write_call", run.marker, values);
    }

    private record Executed(List<String> cells, int changedRows) {}

    private Executed execute(Connection connection, String name, Marker marker, Map<String, ?> ownValues)
            throws SQLException {
        var values = new HashMap<String, Object>(ownValues);
        values.putAll(Map.of("runs_name", inbox + ":runs", "new_runs_name", inbox + ":runs",
            "call_name", inbox + ":runs:call", "key", marker.key(), "new_key", marker.key()));
        String dialect = Dialect.of(connection) == Dialect.POSTGRES ? "postgres" : "mysql";

        var cells = new ArrayList<String>();
        int changedRows = 0;
        for (Object text : (List<?>) Json.at(Statements.ALL, "/" + dialect + "/" + name, null)) {
            try (var statement = connection.prepareStatement(store.qualify((String) Json.at(text, "/sql", null)))) {
                int index = 0;
                for (Object parameter : (List<?>) Json.at(text, "/parameters", null)) {
                    statement.setObject(++index, values.get(parameter));
                }
                if (!statement.execute()) {
                    changedRows += statement.getUpdateCount();
                    continue;
                }
                for (var rows = statement.getResultSet(); rows.next();) {
                    cells.add(rows.getString(1));
                }
            }
        }
        return new Executed(cells, changedRows);
    }

    private Exception explain(SQLException error) {
        String fault = store.qualify("cannot count the runs in @consign_progress, because ");
        String code = Failures.databaseCode(error);
        if (MISSING.contains(code)) {
            return new ExplainedException(fault + "a table is missing: run `consign migrate`", error);
        } else if (DENIED.contains(code)) {
            return new ExplainedException(fault + store.qualify("the account lacks a privilege: run GRANT SELECT, "
                + "INSERT, UPDATE, DELETE ON @consign_progress TO the account, which also needs SELECT on "
                + "@consumed_operation"), error);
        }
        return error;
    }

    /** A class of its own, so that only an inbox that counts runs reads the file. */
    private static final class Statements {
        static final Object ALL = read();

        private static Object read() {
            try (var file = Runs.class.getResourceAsStream("run-statements.json")) {
                return Json.parse(new String(file.readAllBytes(), UTF_8));
            } catch (IOException error) {
                throw new UncheckedIOException(error);
            }
        }
    }
}
