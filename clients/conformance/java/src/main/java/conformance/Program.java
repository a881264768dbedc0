package conformance;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.zaxxer.hikari.HikariDataSource;
import consign.outbox.Event;
import consign.outbox.Inbox;
import consign.outbox.Key;
import consign.outbox.PushServlet;
import consign.outbox.RejectException;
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
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import javax.sql.DataSource;
import org.apache.catalina.startup.Tomcat;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

/** The conformance program for Java. Its argument is the library: jdbc or spring. */
public record Program(DataSource dataSource, Library library, Inbox inbox) {
    private static final JsonMapper JSON = JsonMapper.shared();
    private static final Span SPAN = Span.wrap(SpanContext.create(
        "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331", TraceFlags.getSampled(), TraceState.getDefault()));

    record Order(List<String> sql, String ignore, String emit, String then) {}

    public static void main(String[] arguments) throws Exception {
        var dataSource = new HikariDataSource();
        dataSource.setJdbcUrl(System.getenv("DATABASE_URL"));
        dataSource.setMaximumPoolSize(3);
        String schema = System.getenv("SCHEMA");
        var options = new Store.Options(schema.isEmpty() ? null : schema, JSON);
        Library library = arguments[0].equals("spring")
            ? OnSpring.create(dataSource, options)
            : new OnJdbc(dataSource, new Store(dataSource, options));
        var program = new Program(dataSource, library, new Inbox(System.getenv("NAME"), library.store()));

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
                var store = new Store(dataSource, new Store.Options(text(request, "schema"), JSON));
                new PushServlet(new Inbox(text(request, "name"), store), text(request, "secret"));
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
                inbox.on(type, Order.class, key, this::handle);
                return Map.of();
            }
            case "handle" -> {
                var result = inbox.handle(text(request, "id"), type, request.get("body").binaryValue());
                return Map.of("action", word(result.action()), "outcome", word(result.outcome()),
                    "reason", result.reason());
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

    private void handle(Connection connection, Order order) throws SQLException, IOException {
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
            library.emit(connection, Event.of(order.emit(), Map.of("a", "é", "b", List.of(2))));
        }
        if ("reject".equals(order.then())) {
            throw new RejectException("no account");
        } else if ("fail".equals(order.then())) {
            throw new IOException("failed on request");
        }
    }

    private String produce(JsonNode request) throws Exception {
        Library.Work<String> work = connection -> {
            library.execute(connection, text(request, "sql"));
            String id = library.emit(connection, event(request));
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
        var event = Event.of(text(request, "type"), request.get("payload"));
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

    private static String word(Enum<?> constant) {
        return constant.name().toLowerCase(Locale.ROOT);
    }
}
