package compare;

import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import compare.Options.Workload;
import compare.Pair.Round;
import io.debezium.connector.mysql.Module;
import java.util.ArrayList;
import java.util.EnumMap;
import java.util.List;
import java.util.Map;

/** Prints the medians over the rounds, as tables or as JSON. */
final class Report {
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
        List<Figure> columns =
                round.figures().values().stream().flatMap(row -> row.keySet().stream()).distinct().sorted().toList();
        StringBuilder text = new StringBuilder(" ".repeat(13));
        columns.forEach(figure -> text.append(cell(figure, figure.title)));
        round.figures().forEach((contender, row) -> {
            text.append("\n  %-11s".formatted(Options.name(contender)));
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
            ObjectNode pair = pairs.addObject()
                    .put("database", Options.name(result.database()))
                    .put("broker", Options.name(result.broker()))
                    .put("ratio_to_debezium", highest(result, Workload.BACKLOG, Figure.RATIO_TO_DEBEZIUM))
                    .put("steady_cpu_ratio", highest(result, Workload.STEADY, Figure.CPU_RATIO))
                    .put("database_version", servers.get(Options.name(result.database())).version())
                    .put("broker_version", servers.get(result.broker().service).version());
            result.rounds().forEach((workload, rounds) -> {
                ObjectNode node = pair.putObject(Options.name(workload));
                put(node, medians(rounds));
                ArrayNode each = node.putArray("rounds");
                rounds.forEach(round -> put(each.addObject(), round));
            });
        }
        document.put("debezium_version", Module.version())
                .put("rounds", options.rounds())
                .put("events", options.events())
                .put("steady_seconds", options.steadySeconds())
                .put("debezium_poll_ms", options.debeziumPollMillis());
        notes(options).forEach(document.putArray("notes")::add);
        return document;
    }

    private static void put(ObjectNode node, Round round) {
        round.figures().forEach((contender, row) -> {
            ObjectNode figures = node.putObject(Options.name(contender));
            row.forEach((figure, value) -> figures.put(Options.name(figure), rounded(value)));
        });
    }

    /** Returns the higher median of consign's two modes: the better rate, but the worse CPU time. */
    private static Double highest(Pair.Result result, Workload workload, Figure figure) {
        if (!result.rounds().containsKey(workload)) {
            return null;
        }
        var medians = medians(result.rounds().get(workload)).figures();
        double exclusive = medians.get(Contender.EXCLUSIVE).get(figure);
        return rounded(Math.max(exclusive, medians.get(Contender.APPEND_ONLY).get(figure)));
    }

    private static double rounded(double value) {
        return Math.round(value * 1000) / 1000.0;
    }

    private static Round medians(List<Round> rounds) {
        Map<Contender, Map<Figure, Double>> medians = new EnumMap<>(Contender.class);
        rounds.get(0).figures().forEach((contender, first) -> {
            medians.put(contender, new EnumMap<>(Figure.class));
            for (Figure figure : first.keySet()) {
                double[] sorted =
                        rounds.stream().mapToDouble(it -> it.figures().get(contender).get(figure)).sorted().toArray();
                medians.get(contender).put(figure, (sorted[(sorted.length - 1) / 2] + sorted[sorted.length / 2]) / 2);
            }
        });
        return new Round(medians);
    }

    private static List<String> notes(Options options) {
        List<String> notes = new ArrayList<>(List.of(
                "Medians of %d rounds against Debezium %s. Ratios are taken within a round."
                        .formatted(options.rounds(), Module.version()),
                "CPU time is in µs per event. It excludes the JIT compilers, the producers and the observer.",
                "Postponed: the work of database and relay after a backlog's last arrival, until the table is empty.",
                "Under steady load, CPU time is the excess over no_outbox. Exclusive mode keeps its sent rows there.",
                "Under steady load, Debezium has poll.interval.ms = %d. Its default of 500 trades latency for CPU time."
                        .formatted(options.debeziumPollMillis()),
                "consign needs neither MySQL's binary log nor wal_level = logical, but pays for both here.",
                "Others: the share of the machine that the kernel and other processes took."));
        System.getenv().forEach((name, value) -> {
            if (name.startsWith(ConsignRelay.TUNING)) {
                notes.add("consign ran with " + name + "=" + value + ".");
            }
        });
        return notes;
    }
}
