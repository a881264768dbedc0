package conformance;

import static java.nio.charset.StandardCharsets.UTF_8;

import consign.outbox.ConflictException;
import consign.outbox.EmitOptions;
import consign.outbox.Event;
import consign.outbox.Inbox;
import consign.outbox.InboxOptions;
import consign.outbox.Key;
import consign.outbox.Message;
import consign.outbox.OnceKey;
import consign.outbox.PushServlet;
import consign.outbox.RawJson;
import consign.outbox.RejectException;
import consign.outbox.RetryLaterException;
import consign.outbox.SpringStore;
import consign.outbox.Store;
import consign.outbox.Testing;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.SpanContext;
import io.opentelemetry.api.trace.TraceFlags;
import io.opentelemetry.api.trace.TraceState;
import io.opentelemetry.context.Context;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import javax.sql.DataSource;
import org.apache.catalina.startup.Tomcat;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

/** The conformance program for Java. Its argument is the library: jdbc or spring. */
public final class Program {
    private static final JsonMapper JSON = JsonMapper.shared();
    private static final Span SPAN = Span.wrap(SpanContext.create(
        "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331", TraceFlags.getSampled(), TraceState.getDefault()));
    private static final ThreadLocal<String> TENANT = ThreadLocal.withInitial(() -> "");

    record Order(String undo, List<String> sql, String ignore, String emit, String record, String then) {}

    private final Pool dataSource;
    private final Library library;
    private final Log log = new Log();
    private Inbox inbox;
    /** The last handler's connection, which the command "late" uses after the attempt. */
    private volatile Connection lastConnection;

    private Program(Pool dataSource, Library library, Inbox inbox) {
        this.dataSource = dataSource;
        this.library = library;
        this.inbox = inbox;
    }

    public static void main(String[] arguments) throws Exception {
        var dataSource = new Pool();
        dataSource.setJdbcUrl(System.getenv("DATABASE_URL"));
        dataSource.setMaximumPoolSize(3);
        String schema = System.getenv("SCHEMA");
        var options = new Store.Options(schema.isEmpty() ? null : schema, JSON);
        Library library = arguments[0].equals("spring")
            ? OnSpring.create(dataSource, options)
            : new OnJdbc(dataSource, new Store(dataSource, options));
        var first = System.getenv("SKIP_UNKNOWN_TYPES") == null ? InboxOptions.DEFAULT
            : InboxOptions.DEFAULT.skippingUnknownTypes();
        var program = new Program(dataSource, library, new Inbox(System.getenv("NAME"), library.store(), first));

        var tomcat = new Tomcat();
        tomcat.setBaseDir("target/tomcat");
        tomcat.setPort(0);
        tomcat.getConnector().setProperty("address", "127.0.0.1");
        var context = tomcat.addContext("", null);
        Tomcat.addServlet(context, "push", library.servlet(program.inbox, System.getenv("SECRET"))).addMapping("/");
        tomcat.start();

        var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        var output = new PrintStream(System.out, true, UTF_8);
        int port = tomcat.getConnector().getLocalPort();
        output.println(JSON.writeValueAsString(Map.of("servlet", port, "mvc", port)));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            Object reply;
            try {
                reply = program.answer(JSON.readTree(line));
            } catch (Exception error) {
                reply = Map.of("error", error.toString());
            }
            output.println(JSON.writeValueAsString(reply));
        }
        System.exit(0);
    }

    private Object answer(JsonNode request) throws Exception {
        String type = text(request, "type");
        switch (text(request, "command")) {
            case "create" -> {
                var created = create(request);
                new PushServlet(created, text(request, "secret"));
                inbox = created;
                return Map.of();
            }
            case "register" -> {
                Key key = Key.of(text(request, "key"));
                if (request.hasNonNull("fingerprint")) {
                    key = key.withFingerprint(JSON.treeToValue(request.get("fingerprint"), String[].class));
                }
                for (var binding : request.get("bind").properties()) {
                    key = key.withBinding(binding.getKey(), binding.getValue().stringValue());
                }
                key = request.path("shared_key").asBoolean(false) ? key.shared() : key;
                key = request.path("optional_fingerprint").asBoolean(false) ? key.withOptionalFingerprint() : key;
                inbox.onMessage(type, Order.class, key, this::handle);
                return Map.of();
            }
            case "handle" -> {
                var headers = new HashMap<String, String>();
                request.path("headers").forEachEntry((name, value) -> headers.put(name, value.stringValue()));
                var result = inbox.handle(text(request, "id"), type, request.get("body").binaryValue(), headers);
                return JSON.createObjectNode().put("action", word(result.action()))
                    .put("outcome", word(result.outcome())).put("reason", result.reason())
                    .put("retry_after_ms", result.retryAfter() == null ? null : (Long) result.retryAfter().toMillis());
            }
            case "once" -> {
                return request.path("join").asBoolean(false)
                    ? library.inTransaction(connection -> joinOnce(connection, request)) : once(null, request);
            }
            case "batch" -> {
                return batch(request.get("calls"));
            }
            case "warnings" -> {
                return Map.of("warnings", log.take());
            }
            case "pool" -> {
                dataSource.setImpatient(request.get("impatient").booleanValue());
                return Map.of();
            }
            case "trees" -> {
                return Trees.writeCrosswise();
            }
            case "late" -> {
                try (var statement = lastConnection.createStatement()) {
                    return Map.of("rows", statement.executeUpdate(text(request, "sql")));
                }
            }
            case "emit" -> {
                var context = request.has("traced") ? Context.root().with(SPAN) : Context.root();
                return Map.of("id", context.wrap(() -> produce(request)).call());
            }
            default -> {
                return library.inTransaction(connection -> runSteps(connection, request.get("steps")));
            }
        }
    }

    private Inbox create(JsonNode request) {
        String schema = text(request, "schema");
        var store = library.createStore(new Store.Options(schema.isEmpty() ? null : schema, JSON));
        var options = InboxOptions.DEFAULT;
        if (request.has("without_auto_commit")) {
            store = new Store(withoutAutoCommit(dataSource), new Store.Options(schema, JSON));
        }
        if (request.has("isolation")) {
            store = store.withIsolation(Connection.TRANSACTION_SERIALIZABLE);
        }
        if (request.has("attempts_max")) {
            options = options.withAttemptsMax(request.get("attempts_max").intValue());
        }
        if (request.has("retry_delay_ms")) {
            options = options.withRetryDelay(duration(request, "retry_delay_ms"));
        }
        if (request.has("retry_delay_max_ms")) {
            options = options.withRetryDelayMax(duration(request, "retry_delay_max_ms"));
        }
        if (request.path("skip_unknown_types").asBoolean(false)) {
            options = options.skippingUnknownTypes();
        }
        if (request.path("allow_unused_transactions").asBoolean(false)) {
            options = options.allowingUnusedTransactions();
        }
        var created = new Inbox(text(request, "name"), store, options);
        return request.has("around") ? created.around(Program::around) : created;
    }

    private static DataSource withoutAutoCommit(DataSource pool) {
        return (DataSource) Proxy.newProxyInstance(Program.class.getClassLoader(), new Class<?>[] {DataSource.class},
            (proxy, method, arguments) -> {
                Object result = method.invoke(pool, arguments);
                if (result instanceof Connection connection) {
                    connection.setAutoCommit(false);
                }
                return result;
            });
    }

    private static void around(Message message, Runnable attempt) {
        String hook = message.headers().get("hook");
        switch (hook) {
            case "reject" -> throw new RejectException("no tenant");
            case "retry_later" -> throw new RetryLaterException(Duration.ofSeconds(7));
            case "return" -> {}
            default -> {
                TENANT.set(hook);
                attempt.run();
                TENANT.remove();
            }
        }
    }

    private Map<String, Object> once(Connection joined, JsonNode request) throws Exception {
        var order = JSON.treeToValue(request.get("payload"), Order.class);
        var values = request.hasNonNull("values") ? request.get("values") : null;
        var key = OnceKey.of(text(request, "key")).withEventId(text(request, "id")).withValues(values);
        try {
            return Map.of("ran", library.once(inbox, joined, key, connection -> handle(connection, order, null)));
        } catch (ConflictException error) {
            return Map.of("error", "conflict");
        } catch (Exception error) {
            return Map.of("error", error.toString());
        }
    }

    private Object joinOnce(Connection connection, JsonNode request) throws Exception {
        var reply = once(connection, request);
        for (var statement : request.path("after")) {
            library.execute(connection, statement.stringValue());
        }
        return reply;
    }

    private Object batch(JsonNode calls) {
        var results = new ArrayList<String>();
        try {
            return library.inTransaction(connection -> {
                for (var call : calls) {
                    var reply = once(connection, call);
                    results.add(reply.getOrDefault("ran", reply.get("error")).toString());
                }
                return Map.of("results", results, "committed", true);
            });
        } catch (Exception error) {
            return Map.of("results", results, "committed", false);
        }
    }

    private void handle(Connection connection, Order order, Message message) throws SQLException, IOException {
        lastConnection = connection;
        if (order.undo() != null) {
            var savepoint = connection.setSavepoint();
            library.execute(connection, order.undo());
            connection.rollback(savepoint);
            if (library.store() instanceof SpringStore) {
                connection.releaseSavepoint(savepoint); // as Spring does for a nested transaction
            }
        }
        for (String statement : Objects.requireNonNullElse(order.sql(), List.<String>of())) {
            library.execute(connection, statement);
        }
        if (order.ignore() != null) {
            try {
                library.execute(connection, order.ignore());
            } catch (SQLException | RuntimeException ignored) {
                // This is the mistake that the test is about.
            }
        }
        if (order.emit() != null) {
            library.emit(connection, Event.of(order.emit(), Map.of("a", "é", "b", List.of(2))), EmitOptions.DEFAULT);
        }
        if (order.record() != null) {
            library.execute(connection, order.record().replace("{id}", message.id()).replace("{type}", message.type())
                .replace("{tenant}", message.headers().getOrDefault("tenant", TENANT.get())));
        }
        switch (Objects.requireNonNullElse(order.then(), "")) {
            case "reject" -> throw new RejectException("no account");
            case "retry_later" -> throw new RetryLaterException(Duration.ofSeconds(7));
            case "fail" -> throw new IOException("failed on request");
            case "fail_otherwise" -> throw new ArithmeticException("failed on request");
            case "commit" -> {
                connection.commit();
                throw new IOException("failed on request");
            }
            case "exit" -> Runtime.getRuntime().halt(9);
            default -> {}
        }
    }

    private Object produce(JsonNode request) throws Exception {
        Library.Work<Object> work = connection -> {
            library.execute(connection, text(request, "sql"));
            Object id = request.has("events")
                ? library.emitMany(connection, request.get("events").valueStream().map(Program::event).toList())
                : library.emit(connection, event(request), emitOptions(request));
            if (text(request, "end").equals("rollback")) {
                throw new IllegalStateException("rolled back on request");
            }
            return id;
        };
        if (!text(request, "end").equals("autocommit")) {
            return library.inTransaction(work);
        }
        try (var connection = dataSource.getConnection()) {
            return work.run(connection);
        }
    }

    private static Event event(JsonNode request) {
        Object payload = request.has("payload_json") ? new RawJson(text(request, "payload_json"))
            : JSON.treeToValue(request.get("payload"), Object.class);
        var event = Event.of(text(request, "type"), payload);
        if (request.has("id")) {
            event = event.withId(text(request, "id"));
        }
        if (request.has("aggregate_id")) {
            event = event.withAggregate(text(request, "aggregate_type"), text(request, "aggregate_id"));
        }
        if (request.has("aggregate_version")) {
            event = event.withAggregateVersion(request.get("aggregate_version").longValue());
        }
        for (var header : request.path("headers").properties()) {
            event = event.withHeader(header.getKey(), header.getValue().stringValue());
        }
        return event;
    }

    private static EmitOptions emitOptions(JsonNode request) {
        var options = EmitOptions.DEFAULT;
        options = request.has("delay_ms") ? options.withDelay(duration(request, "delay_ms")) : options;
        options = request.has("routing_key") ? options.withRoutingKey(text(request, "routing_key")) : options;
        return request.has("business_key") ? options.withBusinessKey(text(request, "business_key")) : options;
    }

    private List<String> runSteps(Connection connection, JsonNode steps) throws SQLException {
        var results = new ArrayList<String>();
        for (var step : steps) {
            try {
                if (step.has("deliver")) {
                    results.add(word(Testing.deliver(inbox, connection, text(step, "deliver"), step.get("payload"))));
                } else {
                    Testing.assertEmitted(library.store(), connection, text(step, "emitted"), step.get("payload"));
                    results.add("passed");
                }
            } catch (Exception | AssertionError error) {
                results.add("error: " + error);
            }
        }
        connection.rollback();
        return results;
    }

    private static String text(JsonNode node, String name) {
        return node.hasNonNull(name) ? node.get(name).stringValue() : null;
    }

    private static Duration duration(JsonNode node, String name) {
        return Duration.ofMillis(node.get(name).longValue());
    }

    private static String word(Enum<?> constant) {
        return constant.name().toLowerCase(Locale.ROOT);
    }
}
