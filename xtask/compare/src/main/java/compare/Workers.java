package compare;

import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import compare.Worker.Language;
import compare.WorkerOptions.Workload;
import java.util.ArrayList;
import java.util.Collections;
import java.util.EnumMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;

/** Runs the rounds of {@code --only worker}, and prints their results. */
final class Workers {
    private static final String SERVER = Options.name(Database.Kind.POSTGRES);

    private final WorkerOptions options;
    private final Servers servers;
    private final Map<Workload, List<Map<Worker, Map<Figure, Double>>>> results = new EnumMap<>(Workload.class);

    private Workers(WorkerOptions options, Servers servers) {
        this.options = options;
        this.servers = servers;
    }

    static boolean run(WorkerOptions options) throws Exception {
        // The servers come first, because their clean-up also ends an installation that is interrupted.
        Servers servers = Servers.start(List.of(SERVER), false);
        for (Language language : options.workers().stream().map(worker -> worker.language).distinct().toList()) {
            WorkerPrograms.install(language);
        }

        Workers workers = new Workers(options, servers);
        int port = servers.get(SERVER).port();
        try (DelayProxy proxy = new DelayProxy(port, false)) {
            proxy.setRoundTripMillis(Pair.DELAY_MILLIS);
            for (Workload workload : options.workloads()) {
                workers.runRounds(workload, options.isDistant() ? proxy.port() : port);
            }
        } finally {
            // A failure must not discard the rounds that were already measured.
            if (!workers.results.isEmpty()) {
                workers.print();
            }
        }
        return true;
    }

    private void runRounds(Workload workload, int port) throws Exception {
        List<Worker> order = new ArrayList<>(options.workers(workload));
        for (int index = 0; index < options.rounds() && !order.isEmpty(); index++) {
            Map<Worker, Map<Figure, Double>> round = new EnumMap<>(Worker.class);
            for (Worker worker : order) {
                round.put(worker, measure(workload, worker, port));
            }
            // Each round starts with the next contender.
            Collections.rotate(order, -1);

            Figure compared = workload == Workload.BACKLOG ? Figure.PER_SECOND : Figure.MILLISECONDS;
            round.forEach((worker, own) -> {
                if (round.containsKey(worker.baseline())) {
                    own.put(Figure.RATIO, own.get(compared) / round.get(worker.baseline()).get(compared));
                }
            });
            results.computeIfAbsent(workload, unused -> new ArrayList<>()).add(round);
            Main.progress("worker, %s, round %d of %d%n%s"
                    .formatted(Options.name(workload), index + 1, options.rounds(), Report.table(round)));
        }
    }

    private Map<Figure, Double> measure(Workload workload, Worker worker, int port) throws Exception {
        try (Database database = new Database(Database.Kind.POSTGRES, servers, "worker", EventIds.TIME_ORDERED)) {
            WorkerRun run = new WorkerRun(options, worker, database, port, servers.newFolder());
            return switch (workload) {
                case BACKLOG -> run.drainBacklog();
                case UNTIL_IDLE -> run.runUntilIdle();
                case EMIT_MANY -> run.emitMany();
            };
        }
    }

    /** Returns the medians over the rounds, and the range of each ratio. */
    private static Map<Worker, Map<Figure, Double>> summarize(List<Map<Worker, Map<Figure, Double>>> rounds) {
        Map<Worker, Map<Figure, Double>> summary = Report.mediansOf(rounds);
        summary.forEach((worker, row) -> rounds.stream()
                .map(round -> round.get(worker).get(Figure.RATIO))
                .filter(Objects::nonNull)
                .forEach(ratio -> {
                    row.merge(Figure.RATIO_MIN, ratio, Math::min);
                    row.merge(Figure.RATIO_MAX, ratio, Math::max);
                }));
        return summary;
    }

    private void print() {
        if (options.json()) {
            System.out.println(json().toPrettyString());
            return;
        }
        results.forEach((workload, rounds) ->
                System.out.printf("worker, %s%n%s%n%n", Options.name(workload), Report.table(summarize(rounds))));
        notes().forEach(System.out::println);
    }

    private ObjectNode json() {
        ObjectNode document = new ObjectMapper().createObjectNode();
        results.forEach((workload, rounds) -> {
            ObjectNode node = document.putObject(Options.name(workload));
            Report.put(node, summarize(rounds));
            ArrayNode each = node.putArray("rounds");
            rounds.forEach(round -> Report.put(each.addObject(), round));
        });
        document.put("database_version", servers.get(SERVER).version())
                .put("rounds", options.rounds())
                .put("payload_bytes", options.payloadBytes());
        notes().forEach(document.putArray("notes")::add);
        return document;
    }

    private List<String> notes() {
        List<String> notes = new ArrayList<>(List.of(
                "Medians of %d rounds, with payloads of %d bytes. Ratios are taken within a round."
                        .formatted(options.rounds(), options.payloadBytes()),
                "The baselines are procrastinate for Python, and graphile-worker for Node."));
        results.keySet().forEach(workload -> notes.addAll(switch (workload) {
            case BACKLOG -> List.of(
                    "Backlog: the ratio is that of the rates. Each job made one INSERT, exactly once, 8 at a time.",
                    "CPU time is in µs per event. pg-boss fetches and completes ten jobs at a time.",
                    Report.OTHERS_NOTE);
            case UNTIL_IDLE -> List.of(
                    "Until idle: the time of a process that handles one event and exits, as the median of %d runs."
                            .formatted(WorkerRun.UNTIL_IDLE_RUNS));
            case EMIT_MANY -> List.of(
                    "Emit many: the time to commit %d events, as the median of %d runs. The baseline is one INSERT."
                            .formatted(WorkerRun.EMITTED_EVENTS, WorkerRun.EMIT_PAIRS));
        }));
        if (options.isDistant()) {
            notes.add("Delay: a proxy adds %d ms to each round trip to the database.".formatted(Pair.DELAY_MILLIS));
        }
        notes.addAll(Report.variableNotes());
        return notes;
    }
}
