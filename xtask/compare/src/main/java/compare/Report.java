package compare;

import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import compare.Options.Workload;
import compare.Pair.Round;
import io.debezium.connector.mysql.Module;
import java.util.ArrayList;
import java.util.Collections;
import java.util.EnumMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.stream.Stream;

/** Prints the medians over the rounds, as tables or as JSON. */
final class Report {
    private static final String ORDER_NOTE =
            "Out of order: events that first arrived after a later one of their key, in the worst round.";
    static final String OTHERS_NOTE =
            "Others: the share of the machine that the kernel and other processes took.";

    private Report() {}

    static void print(Options options, Servers servers, List<Pair.Result> results) {
        if (options.json()) {
            System.out.println(json(options, servers, results).toPrettyString());
            return;
        }
        for (Pair.Result result : results) {
            result.rounds().forEach((workload, rounds) ->
                    System.out.printf("%s, %s%n%s%n%n", result.name(), Options.name(workload), table(medians(rounds))));
        }
        notes(options).forEach(System.out::println);
    }

    static String table(Round round) {
        return table(round.figures());
    }

    static String table(Map<? extends Enum<?>, Map<Figure, Double>> rows) {
        List<Figure> columns =
                rows.values().stream().flatMap(row -> row.keySet().stream()).distinct().sorted().toList();
        int width = rows.keySet().stream().mapToInt(it -> it.name().length()).max().orElse(1);
        StringBuilder text = new StringBuilder(" ".repeat(2 + width));
        columns.forEach(figure -> text.append(cell(figure, figure.title)));
        rows.forEach((contender, row) -> {
            text.append(("\n  %-" + width + "s").formatted(Options.name(contender)));
            columns.forEach(it -> text.append(cell(it, row.containsKey(it) ? it.format(row.get(it)) : "-")));
        });
        return text.toString();
    }

    private static String cell(Figure figure, String text) {
        return ("  %" + Math.max(figure.title.length(), 4) + "s").formatted(text);
    }

    private static ObjectNode json(Options options, Servers servers, List<Pair.Result> results) {
        ObjectNode document = new ObjectMapper().createObjectNode();
        ArrayNode pairs = document.putArray("pairs");
        for (Pair.Result result : results) {
            Servers.Server broker = servers.get(result.broker().service);
            ObjectNode pair = pairs.addObject()
                    .put("database", Options.name(result.database()))
                    .put("broker", Options.name(result.broker()))
                    .put("ratio_to_debezium", highest(result, Workload.BACKLOG, Figure.RATIO_TO_DEBEZIUM))
                    .put("steady_cpu_ratio", highest(result, Workload.STEADY, Figure.CPU_RATIO))
                    .put("database_version", servers.get(Options.name(result.database())).version())
                    .put("broker_version", broker == null ? null : broker.version());
            result.rate().ifPresent(rate -> pair.put("rate", rate));
            result.rounds().forEach((workload, rounds) -> {
                ObjectNode node = pair.putObject(Options.name(workload));
                put(node, medians(rounds).figures());
                ArrayNode each = node.putArray("rounds");
                rounds.forEach(round -> put(each.addObject(), round.figures()));
            });
        }
        document.put("debezium_version", Module.version())
                .put("rounds", options.rounds())
                .put("events", options.events().orElse(largestBacklog(results)))
                .put("backlog_seconds", options.events().isPresent() ? null : (Integer) options.backlogSeconds())
                .put("limit_seconds", options.limitSeconds())
                .put("steady_seconds", options.steadySeconds())
                .put("debezium_poll_ms", options.debeziumPollMillis())
                .put("event_ids", Options.name(options.ids()));
        notes(options).forEach(document.putArray("notes")::add);
        return document;
    }

    static void put(ObjectNode node, Map<? extends Enum<?>, Map<Figure, Double>> rows) {
        rows.forEach((contender, row) -> {
            ObjectNode figures = node.putObject(Options.name(contender));
            row.forEach((figure, value) -> figures.put(Options.name(figure), rounded(value)));
        });
    }

    private static int largestBacklog(List<Pair.Result> results) {
        return results.stream()
                .flatMap(result -> result.rounds().values().stream())
                .flatMap(rounds -> rounds.get(0).figures().values().stream())
                .mapToInt(row -> row.getOrDefault(Figure.EVENTS, 0.0).intValue())
                .max()
                .orElse(0);
    }

    /**
     * Returns the higher median of append-only mode and the new table: the better rate, but the worse CPU time.
     * Returns null if the figure was measured for neither.
     */
    private static Double highest(Pair.Result result, Workload workload, Figure figure) {
        if (!result.rounds().containsKey(workload)) {
            return null;
        }
        var medians = medians(result.rounds().get(workload)).figures();
        return Stream.of(Contender.APPEND_ONLY, Contender.NEW_TABLE)
                .map(contender -> medians.getOrDefault(contender, Map.of()).get(figure))
                .filter(Objects::nonNull)
                .max(Double::compare)
                .map(Report::rounded)
                .orElse(null);
    }

    private static double rounded(double value) {
        return Math.round(value * 1000) / 1000.0;
    }

    static Round medians(List<Round> rounds) {
        return new Round(mediansOf(rounds.stream().map(Round::figures).toList()));
    }

    /** Returns each figure's median over the rounds that measured it, but the most events out of order. */
    static <C> Map<C, Map<Figure, Double>> mediansOf(List<Map<C, Map<Figure, Double>>> rounds) {
        Map<C, Map<Figure, Double>> medians = new LinkedHashMap<>();
        for (C contender : rounds.get(0).keySet()) {
            Map<Figure, Double> row = new EnumMap<>(Figure.class);
            for (Figure figure : Figure.values()) {
                List<Double> values = rounds.stream()
                        .map(round -> round.get(contender).get(figure))
                        .filter(Objects::nonNull)
                        .toList();
                if (!values.isEmpty()) {
                    row.put(figure, figure == Figure.OUT_OF_ORDER ? Collections.max(values) : median(values));
                }
            }
            medians.put(contender, row);
        }
        return medians;
    }

    static double median(List<Double> values) {
        List<Double> sorted = values.stream().sorted().toList();
        return (sorted.get((sorted.size() - 1) / 2) + sorted.get(sorted.size() / 2)) / 2;
    }

    private static List<String> pushNotes(Options options) {
        return List.of(
                "Medians of %d rounds. Ratios are taken within a round.".formatted(options.rounds()),
                "Push: the config of `consign init --push-to URL --yes`. A name ends in the concurrent requests.",
                "That config keeps the order. The unordered rows add `--ordered no`.",
                "CPU time is in µs per event. The column `broker` is the handler, and `relay` is the sender.",
                "A backlog has 10,000 keys. Except in growth, it ends after at most %d s."
                        .formatted(options.limitSeconds()),
                ORDER_NOTE,
                OTHERS_NOTE);
    }

    private static List<String> ordinaryNotes(Options options) {
        List<String> notes = new ArrayList<>(List.of(
                "Medians of %d rounds of %d s. Ratios are taken within a round. Every event arrived exactly once."
                        .formatted(options.rounds(), options.steadySeconds()),
                "new_table is the config of `consign init --yes`. push_8 adds `--push-to`, and has 8 requests at once.",
                "Both keep the order. push_unordered_8 adds `--ordered no`.",
                "The poller has a plain table, and sleeps 100 ms. River's FetchCooldown is 1 ms instead of 100.",
                "CPU time is in per cent of a core. The database's figures include the producers' transactions.",
                "Rollbacks: their share of all transactions. MySQL does not count those in autocommit mode.",
                "Latency counts from the moment at which the producer sends its COMMIT.",
                OTHERS_NOTE));
        if (options.isDistant()) {
            notes.add("Delay: a proxy adds %d ms to each round trip between a relay and the database."
                    .formatted(Ordinary.DELAY_MILLIS));
        }
        return notes;
    }

    private static List<String> brokerNotes(Options options) {
        List<String> notes = new ArrayList<>(List.of(
                "Medians of %d rounds against Debezium %s. Ratios are taken within a round."
                        .formatted(options.rounds(), Module.version()),
                "CPU time is in µs per event. It excludes the JIT compilers, the producers and the observer.",
                "Debezium's backlog has one order and one event per transaction; debezium_bulk has 1,000 events.",
                "Postponed: the work of database and relay after the last round's backlog, until the table is empty.",
                "Under steady load, CPU time is the excess over no_outbox. consign's own table keeps its sent rows.",
                "Under steady load, Debezium has poll.interval.ms = %d. Its default of 500 trades latency for CPU time."
                        .formatted(options.debeziumPollMillis()),
                "consign needs neither MySQL's binary log nor wal_level = logical, but pays for both here.",
                OTHERS_NOTE));
        if (options.brokers().stream()
                .flatMap(broker -> options.contenders(Workload.BACKLOG, broker).stream())
                .anyMatch(Contender::isKeyed)) {
            notes.add("Backlogs with keys have one size, and end after at most %d s. The pollers have 10,000 keys."
                    .formatted(options.limitSeconds()));
            notes.add(ORDER_NOTE);
        }
        if (options.modes().contains(Options.Mode.NEW_TABLE)) {
            notes.add("New table: the config of `consign init --yes`, with the table of `consign migrate`.");
        }
        return notes;
    }

    private static List<String> notes(Options options) {
        List<String> notes = new ArrayList<>();
        if (options.isOrdinary()) {
            notes.addAll(ordinaryNotes(options));
        } else {
            notes.addAll(options.isPush() ? pushNotes(options) : brokerNotes(options));
        }
        if (options.workloads().contains(Workload.GROWTH)) {
            notes.add("Growth: the reference is a backlog that is " + Pair.GROWTH_FACTOR + " times smaller.");
        }
        if (options.workloads().contains(Workload.DELAY)) {
            notes.add("Delay: proxies add %d ms to each round trip. The reference uses them without the delay."
                    .formatted(Pair.DELAY_MILLIS));
        }
        notes.add("Event ids are %s. Plain outbox tables and River's jobs have sequence numbers instead."
                .formatted(options.ids() == EventIds.RANDOM ? "random UUIDs" : "UUIDv7"));
        notes.addAll(variableNotes());
        return notes;
    }

    static List<String> variableNotes() {
        List<String> notes = new ArrayList<>();
        System.getenv().forEach((name, value) -> {
            if (ConsignRelay.inherits(name)) {
                notes.add("consign ran with " + name + "=" + value + ".");
            }
        });
        return notes;
    }
}
