package consign.outbox;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.opentelemetry.api.trace.propagation.W3CTraceContextPropagator;
import io.opentelemetry.context.Context;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.sql.Types;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.TimeUnit;
import javax.sql.DataSource;
import tools.jackson.databind.json.JsonMapper;

/** consign's tables in your database, through JDBC. A store is thread-safe. */
public sealed class Store permits SpringStore {
    static final int PAYLOAD_BYTES_MAX = 1 << 20;
    private static final int HEADERS_BYTES_MAX = 8192;
    // These keep a statement below each driver's limit on parameters, and below MySQL's max_allowed_packet.
    private static final int STATEMENT_ROWS_MAX = 1000;
    private static final int STATEMENT_CHARACTERS_MAX = 1 << 20;
    private static final Map<Integer, String> ISOLATION_LEVELS = Map.of(
        Connection.TRANSACTION_READ_COMMITTED, "READ COMMITTED",
        Connection.TRANSACTION_REPEATABLE_READ, "REPEATABLE READ",
        Connection.TRANSACTION_SERIALIZABLE, "SERIALIZABLE");
    private static final boolean HAS_TELEMETRY =
        Store.class.getClassLoader().getResource("io/opentelemetry/api/trace/Span.class") != null;

    /**
     * The settings of a store on Jackson 3.
     *
     * @param schema the schema of consign's tables, or null for the connection's default
     * @param mapper writes and reads payloads
     */
    public record Options(String schema, JsonMapper mapper) {
        public static final Options DEFAULT = new Options(null, JsonMapper.shared());

        public Options {
            Objects.requireNonNull(mapper, "mapper");
            checkSchema(schema);
        }
    }

    interface Work<T> {
        T run(Connection connection) throws Exception;
    }

    interface Transactions {
        <T> T run(Work<T> work) throws Exception;
    }

    private record JsonText(String text) {}

    final DataSource dataSource;
    final Codec codec;
    final String schema;
    /** Null for the connection's default. */
    private final Integer isolation;
    private final Warnings warnings = new Warnings(Store.class);
    /** A connection that arrives without auto-commit may belong to a transaction manager, or to a test's rollback. */
    private volatile boolean gotConnectionWithoutAutoCommit;

    /** Converts payloads with Jackson 3's default mapper. */
    public Store(DataSource dataSource) {
        this(dataSource, new DefaultCodec(), null);
    }

    public Store(DataSource dataSource, Options options) {
        this(dataSource, new Jackson3Codec(options.mapper()), options.schema());
    }

    /** Takes the schema of consign's tables, or null for the connection's default. */
    public Store(DataSource dataSource, Codec codec, String schema) {
        this(dataSource, codec, schema, null);
    }

    private Store(DataSource dataSource, Codec codec, String schema, Integer isolation) {
        checkSchema(schema);
        this.dataSource = Objects.requireNonNull(dataSource, "dataSource");
        this.codec = Objects.requireNonNull(codec, "codec");
        this.schema = schema;
        this.isolation = isolation;
    }

    /** Returns a store whose inboxes open their transactions at this level, a constant of {@link Connection}. */
    public Store withIsolation(int level) {
        return new Store(dataSource, codec, schema, checkIsolation(level));
    }

    /** Writes an event in the connection's transaction, and returns the event's id. */
    public String emit(Connection connection, Event event) throws SQLException {
        return emit(connection, event, EmitOptions.DEFAULT);
    }

    /** Writes an event with a delay, a routing key or a business key. */
    public String emit(Connection connection, Event event, EmitOptions options) throws SQLException {
        return emitAll(connection, List.of(event), options, false).get(0);
    }

    /** Writes many events in their order with few statements, and returns their ids. */
    public List<String> emitMany(Connection connection, List<Event> events) throws SQLException {
        return emitMany(connection, events, EmitOptions.DEFAULT);
    }

    /** Writes many events, which all get the options. If one is invalid, it writes none, and reports its index. */
    public List<String> emitMany(Connection connection, List<Event> events, EmitOptions options) throws SQLException {
        return emitAll(connection, events, options, true);
    }

    private List<String> emitAll(Connection connection, List<Event> events, EmitOptions options, boolean isList)
            throws SQLException {
        if (connection.getAutoCommit()) {
            throw new IllegalStateException("call emit() with the open transaction of the business change");
        } else if (events.isEmpty()) {
            return List.of();
        }

        // A table may lack the optional columns, so the statement names them only if they have a value.
        String columns = "event_id, event_type, aggregate_type, aggregate_id, aggregate_version, payload, headers";
        String parameters = "?, ?, ?, ?, ?, ?, ?";
        var optionValues = new ArrayList<Object>();
        if (options.routingKey != null) {
            columns += ", route_key";
            parameters += ", ?";
            optionValues.add(options.routingKey);
        }
        if (options.businessKey != null) {
            columns += ", business_key";
            parameters += ", ?";
            optionValues.add(options.businessKey);
        }
        if (options.delay != null) {
            columns += ", available_at";
            parameters += Dialect.of(connection) == Dialect.POSTGRES
                ? ", statement_timestamp() + ? * interval '1 microsecond'"
                : ", CURRENT_TIMESTAMP(6) + INTERVAL ? MICROSECOND";
            optionValues.add(TimeUnit.MICROSECONDS.convert(options.delay));
        }

        var rows = new ArrayList<List<Object>>();
        for (Event event : events) {
            try {
                rows.add(values(event, optionValues));
            } catch (RuntimeException error) {
                throw isList ? withPosition(error, rows.size()) : error;
            }
        }

        checkWillCommit(connection, "event " + events.get(0).id() + " of the type " + events.get(0).type());
        insertEvents(connection, columns, parameters, rows);
        return events.stream().map(Event::id).toList();
    }

    /** Keeps the error's class, which callers may catch. */
    private static RuntimeException withPosition(RuntimeException error, int index) {
        String message = "event " + index + " of the list: " + error.getMessage();
        if (error.getClass() == IllegalArgumentException.class) {
            return new IllegalArgumentException(message, error.getCause());
        }
        // Only the codec can create another exception of its own class.
        error.addSuppressed(new IllegalArgumentException(message));
        return error;
    }

    private List<Object> values(Event event, List<Object> optionValues) {
        event.checkLengths();
        var headers = new HashMap<>(event.headers());
        if (HAS_TELEMETRY && headers.keySet().stream().noneMatch("traceparent"::equalsIgnoreCase)) {
            Telemetry.inject(headers);
        }
        if (isSerialized(event.payload())) {
            warnings.warn("the payload of %s looks like serialized JSON, and is encoded a second time: wrap the text "
                + "in a RawJson", event.type());
        }
        var values = new ArrayList<Object>(Arrays.asList(
            event.id(), event.type(), event.aggregateType(), event.aggregateId(), event.aggregateVersion(),
            json("the payload", write(event.payload()), PAYLOAD_BYTES_MAX),
            headers.isEmpty() ? null : json("the JSON of the headers", Json.canonical(headers), HEADERS_BYTES_MAX)));
        values.addAll(optionValues);
        return values;
    }

    private void insertEvents(Connection connection, String columns, String parameters, List<List<Object>> rows)
            throws SQLException {
        int start = 0;
        int characters = 0;
        for (int end = 1; end <= rows.size(); end++) {
            for (Object value : rows.get(end - 1)) {
                characters += value instanceof JsonText json ? json.text().length() : 0;
            }
            if (end == rows.size() || end - start == STATEMENT_ROWS_MAX || characters >= STATEMENT_CHARACTERS_MAX) {
                insertRows(connection, columns, parameters, rows.subList(start, end));
                start = end;
                characters = 0;
            }
        }
    }

    private void insertRows(Connection connection, String columns, String parameters, List<List<Object>> rows)
            throws SQLException {
        String tuples = String.join(", ", Collections.nCopies(rows.size(), "(" + parameters + ")"));
        String sql = qualify("INSERT INTO @outbox_event (" + columns + ") VALUES " + tuples);
        try (var statement = connection.prepareStatement(sql)) {
            if (rows.size() > 1) {
                Unprepared.mark(statement);
            }
            bind(statement, rows.stream().flatMap(List::stream).toArray());
            statement.executeUpdate();
        }
    }

    /** Throws if the connection's transaction is known to have ended. JDBC alone cannot know that. */
    void checkWillCommit(Connection connection, String subject) {}

    /** Returns whether the thread has a framework's transaction that is still going to commit. */
    boolean isInTransaction() {
        return false;
    }

    /** Runs the work in the transaction that {@link #isInTransaction} found. */
    <T> T inCurrentTransaction(Work<T> work) throws Exception {
        throw new IllegalStateException("plain JDBC has no current transaction");
    }

    /** Runs the work in a test's transaction, followed by what the framework would do before a commit. */
    <T> T rehearse(Connection connection, Work<T> work) throws Exception {
        return work.run(connection);
    }

    /** Runs the work in a new transaction, and returns only after a successful COMMIT. */
    <T> T inTransaction(Work<T> work) throws Exception {
        try (var connection = dataSource.getConnection()) {
            // Not every pool restores these settings. Restoring auto-commit commits, so it must follow the rollback.
            boolean autoCommit = connection.getAutoCommit();
            if (!autoCommit) {
                gotConnectionWithoutAutoCommit = true;
            }
            // On PostgreSQL, JDBC's methods would take three round trips, and change a session that PgBouncer shares.
            boolean setsSession = isolation != null && Dialect.of(connection) != Dialect.POSTGRES;
            Integer usualIsolation = setsSession ? connection.getTransactionIsolation() : null;
            configure(connection, setsSession ? isolation : null, false);

            try {
                if (isolation != null && !setsSession) {
                    execute(connection, "SET TRANSACTION ISOLATION LEVEL " + ISOLATION_LEVELS.get(isolation));
                }
                T value = work.run(connection);
                connection.commit();
                configure(connection, usualIsolation, autoCommit);
                return value;
            } catch (Exception | Error error) {
                try {
                    connection.rollback();
                    configure(connection, usualIsolation, autoCommit);
                } catch (SQLException suppressed) {
                    error.addSuppressed(suppressed);
                }
                throw error;
            }
        }
    }

    /**
     * Returns whether the last statement of {@link #inTransaction} may end with "; COMMIT", which saves a round trip.
     * pgjdbc follows the server's transaction state, so it sends nothing for the commit() that comes next.
     */
    boolean mayCommitWithStatement(Connection connection) throws SQLException {
        return !gotConnectionWithoutAutoCommit
            && "PostgreSQL JDBC Driver".equals(connection.getMetaData().getDriverName());
    }

    String write(Object payload) {
        return payload instanceof RawJson raw ? raw.text() : codec.write(payload);
    }

    /** Runs a query that has {@code @} before its table, and returns its first column. */
    List<String> query(Connection connection, String sql, Object... values) throws SQLException {
        try (var statement = connection.prepareStatement(qualify(sql))) {
            bind(statement, values);
            var texts = new ArrayList<String>();
            try (var rows = statement.executeQuery()) {
                while (rows.next()) {
                    texts.add(rows.getString(1));
                }
            }
            return texts;
        }
    }

    /** Runs a statement that has {@code @} before its table, and returns the number of affected rows. */
    int update(Connection connection, String sql, Object... values) throws SQLException {
        try (var statement = connection.prepareStatement(qualify(sql))) {
            bind(statement, values);
            return statement.executeUpdate();
        }
    }

    /** Runs statements that have {@code @} before their tables, and ignores their results. */
    void execute(Connection connection, String sql, Object... values) throws SQLException {
        try (var statement = connection.prepareStatement(qualify(sql))) {
            bind(statement, values);
            statement.execute();
        }
    }

    String qualify(String sql) {
        return sql.replace("@", schema == null ? "" : schema + ".");
    }

    static int checkIsolation(int level) {
        if (!ISOLATION_LEVELS.containsKey(level)) {
            throw new IllegalArgumentException(
                "invalid isolation level " + level + ": use READ COMMITTED, REPEATABLE READ or SERIALIZABLE");
        }
        return level;
    }

    private static void checkSchema(String schema) {
        if (schema != null && !schema.matches("[a-z_][a-z0-9_]{0,62}")) {
            throw new IllegalArgumentException(
                "invalid schema " + schema + ": use up to 63 lower-case letters, digits and _");
        }
    }

    private static void configure(Connection connection, Integer isolation, boolean autoCommit) throws SQLException {
        if (isolation != null) {
            connection.setTransactionIsolation(isolation);
        }
        connection.setAutoCommit(autoCommit);
    }

    private static void bind(PreparedStatement statement, Object[] values) throws SQLException {
        for (int index = 0; index < values.length; index++) {
            if (values[index] instanceof JsonText json) {
                // PostgreSQL does not convert varchar to json, but infers the type of an OTHER.
                boolean isPostgres = Dialect.of(statement.getConnection()) == Dialect.POSTGRES;
                statement.setObject(index + 1, json.text(), isPostgres ? Types.OTHER : Types.VARCHAR);
            } else {
                statement.setObject(index + 1, values[index]);
            }
        }
    }

    private static boolean isSerialized(Object payload) {
        String text = payload instanceof byte[] bytes ? new String(bytes, UTF_8).strip()
            : payload instanceof CharSequence characters ? characters.toString().strip() : "";
        return (text.startsWith("{") || text.startsWith("[")) && Json.isValid(text);
    }

    private static JsonText json(String what, String text, int bytesMax) {
        int bytes = text.getBytes(UTF_8).length;
        if (bytes > bytesMax) {
            throw new IllegalArgumentException(what + " has " + bytes + " bytes, but the limit is " + bytesMax);
        }
        return new JsonText(text);
    }

    /** A class of its own, which is loaded only if the optional dependency exists. */
    private static final class Telemetry {
        static void inject(Map<String, String> headers) {
            W3CTraceContextPropagator.getInstance().inject(Context.current(), headers, Map::put);
        }
    }
}
