package consign.outbox;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.opentelemetry.api.trace.propagation.W3CTraceContextPropagator;
import io.opentelemetry.context.Context;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Types;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import javax.sql.DataSource;
import tools.jackson.databind.json.JsonMapper;

/** consign's tables in your database, through JDBC. A store is thread-safe. */
public sealed class Store permits SpringStore {
    static final int PAYLOAD_BYTES_MAX = 1 << 20;
    private static final int HEADERS_BYTES_MAX = 8192;
    private static final boolean HAS_TELEMETRY =
        Store.class.getClassLoader().getResource("io/opentelemetry/api/trace/Span.class") != null;

    /**
     * The settings of a store.
     *
     * @param schema the schema of consign's tables, or null for the connection's default
     * @param mapper writes and reads payloads
     */
    public record Options(String schema, JsonMapper mapper) {
        public static final Options DEFAULT = new Options(null, JsonMapper.shared());

        public Options {
            Objects.requireNonNull(mapper, "mapper");
            if (schema != null && !schema.matches("[a-z_][a-z0-9_]{0,62}")) {
                throw new IllegalArgumentException(
                    "invalid schema " + schema + ": use up to 63 lower-case letters, digits and _");
            }
        }
    }

    interface Work<T> {
        T run(Connection connection) throws Exception;
    }

    interface Transactions {
        <T> T run(Work<T> work) throws Exception;
    }

    private record Json(String text) {}

    final DataSource dataSource;
    final Options options;

    public Store(DataSource dataSource) {
        this(dataSource, Options.DEFAULT);
    }

    public Store(DataSource dataSource, Options options) {
        this.dataSource = Objects.requireNonNull(dataSource, "dataSource");
        this.options = Objects.requireNonNull(options, "options");
    }

    /** Writes an event in the connection's transaction, and returns the event's id. */
    public String emit(Connection connection, Event event) throws SQLException {
        if (connection.getAutoCommit()) {
            throw new IllegalStateException("call emit() with the open transaction of the business change");
        }
        var headers = new HashMap<>(event.headers());
        if (HAS_TELEMETRY && headers.keySet().stream().noneMatch("traceparent"::equalsIgnoreCase)) {
            Telemetry.inject(headers);
        }
        query(connection, """
            INSERT INTO @outbox_event
                (event_id, event_type, aggregate_type, aggregate_id, aggregate_version, payload, headers)
            VALUES (?, ?, ?, ?, ?, ?, ?)""",
            event.id(), event.type(), event.aggregateType(), event.aggregateId(), event.aggregateVersion(),
            json("the payload", options.mapper().writeValueAsString(event.payload()), PAYLOAD_BYTES_MAX),
            headers.isEmpty() ? null
                : json("the JSON of the headers", JsonMapper.shared().writeValueAsString(headers), HEADERS_BYTES_MAX));
        return event.id();
    }

    /** Returns only after a successful COMMIT. */
    <T> T inTransaction(Work<T> work) throws Exception {
        try (var connection = dataSource.getConnection()) {
            // Not every pool restores this setting. Restoring it commits, so it must follow the rollback.
            boolean autoCommit = connection.getAutoCommit();
            connection.setAutoCommit(false);
            try {
                T value = work.run(connection);
                connection.commit();
                connection.setAutoCommit(autoCommit);
                return value;
            } catch (Exception | Error error) {
                try {
                    connection.rollback();
                    connection.setAutoCommit(autoCommit);
                } catch (SQLException suppressed) {
                    error.addSuppressed(suppressed);
                }
                throw error;
            }
        }
    }

    /** Runs a statement that has {@code @} before its table, and returns its first column. */
    List<String> query(Connection connection, String sql, Object... values) throws SQLException {
        String prefix = options.schema() == null ? "" : options.schema() + ".";
        try (var statement = connection.prepareStatement(sql.replace("@", prefix))) {
            for (int index = 0; index < values.length; index++) {
                if (values[index] instanceof Json json) {
                    // PostgreSQL does not convert varchar to json, but infers the type of an OTHER.
                    boolean isPostgres = connection.getMetaData().getDatabaseProductName().equals("PostgreSQL");
                    statement.setObject(index + 1, json.text(), isPostgres ? Types.OTHER : Types.VARCHAR);
                } else {
                    statement.setObject(index + 1, values[index]);
                }
            }
            var texts = new ArrayList<String>();
            try (var rows = statement.execute() ? statement.getResultSet() : null) {
                while (rows != null && rows.next()) {
                    texts.add(rows.getString(1));
                }
            }
            return texts;
        }
    }

    private static Json json(String what, String text, int bytesMax) {
        int bytes = text.getBytes(UTF_8).length;
        if (bytes > bytesMax) {
            throw new IllegalArgumentException(what + " has " + bytes + " bytes, but the limit is " + bytesMax);
        }
        return new Json(text);
    }

    /** A class of its own, which is loaded only if the optional dependency exists. */
    private static final class Telemetry {
        static void inject(Map<String, String> headers) {
            W3CTraceContextPropagator.getInstance().inject(Context.current(), headers, Map::put);
        }
    }
}
