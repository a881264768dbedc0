package consign.outbox.starter;

import static java.nio.charset.StandardCharsets.UTF_8;

import consign.outbox.StarterSupport;
import consign.outbox.StarterSupport.HandledType;
import java.io.IOException;
import java.lang.ProcessBuilder.Redirect;
import java.math.BigDecimal;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.stream.Stream;

/** The answer of {@code consign worker-config}. The binary has the defaults, the ranges and the formulas. */
final class DerivedConfig {
    private final Map<?, ?> answer;

    private DerivedConfig(Map<?, ?> answer) {
        this.answer = answer;
    }

    /** What the request needs besides the properties. The broker and the endpoint may be null. */
    record Place(Database database, BrokerConnection broker, String endpoint, String ownConfig) {}

    /** An operator's command must see the events of all types, whichever this instance takes. */
    static DerivedConfig ask(String binary, Application application, Place place, boolean takesAllTypes)
            throws IOException {
        var request = describe(application, place);
        if (!takesAllTypes) {
            request.putAll(describeSelection(application));
        }

        Process process = new ProcessBuilder(binary, "worker-config").redirectError(Redirect.DISCARD).start();
        try (var input = process.getOutputStream()) {
            input.write(StarterSupport.writeJson(request).getBytes(UTF_8));
        } catch (IOException hasExited) {
            process.destroy(); // an old binary reads no input, and is recognized below
        }
        String output;
        try (var stream = process.getInputStream()) {
            output = new String(stream.readAllBytes(), UTF_8);
        } catch (IOException closed) {
            output = "";
        }

        var answer = StarterSupport.parseJson(output) instanceof Map<?, ?> object ? object : Map.of();
        if (answer.get("option") instanceof String option) {
            String property = option.replace("_seconds", "").replace('_', '-');
            throw RelayException.usage("consign." + property + " " + answer.get("error"));
        } else if (!answer.containsKey("config") || !answer.containsKey("version")) {
            throw RelayException.failure("the consign binary " + binary + " is too old for the starter, or is another "
                + "program: use the release of consign that the starter belongs to", null);
        }
        return new DerivedConfig(answer);
    }

    /** Has no secret. It names the variables DATABASE_URL and BROKER_URL, and files beside it. */
    String text() {
        return (String) answer.get("config");
    }

    int concurrency() {
        return ((BigDecimal) answer.get("concurrency")).intValue();
    }

    Duration timeoutOf(String type) {
        Object own = ((Map<?, ?>) answer.get("type_timeout_seconds")).get(type);
        var seconds = (BigDecimal) Objects.requireNonNullElse(own, answer.get("timeout_seconds"));
        return Duration.ofMillis(seconds.movePointRight(3).longValue());
    }

    private static Map<String, Object> describe(Application application, Place place) {
        var types = new HashMap<String, Object>();
        var keys = new HashMap<String, Object>();
        for (HandledType type : application.types()) {
            keys.put(type.name(), type.keyHash());
            types.put(type.name(), object("is_task", type.isTask(), "timeout_seconds", seconds(type.timeout())));
        }

        var properties = application.properties();
        return object("name", application.inboxName(), "endpoint", place.endpoint(), "types", types,
            "handler_keys", keys, "schema", place.database().searchPath, "time_zone", place.database().timeZone,
            "concurrency", properties.concurrency(), "timeout_seconds", seconds(properties.timeout()),
            "ordered", properties.ordered(), "retention_days", properties.retentionDays(),
            "own_connections", properties.ownConnections(), "config_file", place.ownConfig(),
            "broker", place.broker() == null ? null : describeBroker(properties, place.broker()));
    }

    private static Map<String, Object> describeSelection(Application application) {
        var properties = application.properties();
        var handled = application.types().stream().map(HandledType::name).toList();
        Stream.of(properties.onlyTypes(), properties.exceptTypes()).filter(Objects::nonNull).flatMap(List::stream)
            .filter(type -> !handled.contains(type)).findFirst().ifPresent(type -> {
                throw RelayException.usage("consign.only-types or consign.except-types names " + type + ", which has "
                    + "no handler: correct the name");
            });
        return object("only_types", properties.onlyTypes(), "except_types", properties.exceptTypes());
    }

    private static Map<String, Object> describeBroker(ConsignProperties properties, BrokerConnection broker) {
        var rabbitmq = properties.rabbitmq();
        var kafka = properties.kafka();
        var described = rabbitmq.exchange() != null
            ? object("type", "rabbitmq", "exchange", rabbitmq.exchange(), "exchange_type", rabbitmq.exchangeType(),
                "queues", rabbitmq.queues())
            : object("type", "kafka", "topic", kafka.topic(), "partitions", kafka.partitions(),
                "replicas", kafka.replicas());

        // Each file is named after its key.
        var connection = new HashMap<>(broker.keys);
        broker.files.keySet().forEach(key -> connection.put(key, key));
        described.putAll(object("events", properties.events(), "connection", connection));
        return described;
    }

    private static BigDecimal seconds(Duration duration) {
        return duration == null ? null : BigDecimal.valueOf(duration.toMillis(), 3);
    }

    /** Takes names and values in turn, and leaves out the null values. */
    private static Map<String, Object> object(Object... entries) {
        var object = new HashMap<String, Object>();
        for (int index = 0; index < entries.length; index += 2) {
            if (entries[index + 1] != null) {
                object.put((String) entries[index], entries[index + 1]);
            }
        }
        return object;
    }
}
