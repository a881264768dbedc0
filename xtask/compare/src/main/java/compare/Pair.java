package compare;

import compare.Options.Workload;
import java.util.ArrayList;
import java.util.Collections;
import java.util.EnumMap;
import java.util.List;
import java.util.Map;

/** Runs all rounds for one database and one broker. */
final class Pair {
    /** The figures of one workload in one round. */
    record Round(Map<Contender, Map<Figure, Double>> figures) {}

    record Result(Database.Kind database, Broker.Kind broker, Map<Workload, List<Round>> rounds) {
        String name() {
            return Options.name(database) + "/" + Options.name(broker);
        }
    }

    private static final int WARM_UP_BACKLOGS = 2;
    /** Debezium waits this long for a full batch, so a longer interval would delay the end of a backlog. */
    private static final int BACKLOG_POLL_MILLIS = 10;
    private static final List<Figure> ABOVE_BASELINE =
            List.of(Figure.CPU_US, Figure.DATABASE_CPU_US, Figure.BROKER_CPU_US);

    private final Options options;
    private final DebeziumRelay debezium;
    private final Map<Contender, Stage> stages = new EnumMap<>(Contender.class);

    private Pair(Options options, DebeziumRelay debezium) {
        this.options = options;
        this.debezium = debezium;
    }

    static Result run(Options options, Servers servers, Database.Kind databaseKind, Broker.Kind brokerKind)
            throws Exception {
        Result result = new Result(databaseKind, brokerKind, new EnumMap<>(Workload.class));
        int port = servers.get(brokerKind.service).port();
        try (Database database = new Database(databaseKind, servers);
                Broker broker = brokerKind == Broker.Kind.KAFKA
                        ? new KafkaTopics(port, List.of(Broker.DESTINATION))
                        : new QuorumQueue(port);
                DebeziumRelay debezium = new DebeziumRelay(servers, database, brokerKind, Contender.DEBEZIUM.table)) {
            Pair pair = new Pair(options, debezium);
            pair.prepare(servers, database, brokerKind, broker);
            pair.warmUp(result.name());
            for (int index = 0; index < options.rounds(); index++) {
                for (Workload workload : options.workloads()) {
                    Round round = pair.round(workload, index);
                    result.rounds().computeIfAbsent(workload, unused -> new ArrayList<>()).add(round);
                    Main.progress("%s, %s, round %d of %d%n%s".formatted(
                            result.name(), Options.name(workload), index + 1, options.rounds(), Report.table(round)));
                }
            }
        }
        return result;
    }

    private void prepare(Servers servers, Database database, Broker.Kind kind, Broker broker) throws Exception {
        Events.createTables(database);
        broker.reset();
        // Debezium's cheapest settings for an outbox: no conversion, no deletes, and no headers but the id.
        debezium.setConverters("string", "string");
        debezium.set("skipped.operations", "u,d,t");
        debezium.set("extended.headers.enabled", false);

        String preset = kind == Broker.Kind.KAFKA ? ConsignRelay.preset("string", "string") : "";
        String sections = preset + ConsignRelay.appendOnly(Contender.APPEND_ONLY.table);
        ConsignRelay appendOnly = new ConsignRelay(options, servers, database, broker, sections);
        appendOnly.adopt();
        Map<Contender, Relay> relays = Map.of(
                Contender.DEBEZIUM, debezium,
                Contender.EXCLUSIVE, new ConsignRelay(options, servers, database, broker, ""),
                Contender.APPEND_ONLY, appendOnly);
        long brokerPid = servers.get(kind.service).pid();
        for (Contender contender : Contender.values()) {
            stages.put(contender, new Stage(database, broker, brokerPid, contender, relays.get(contender)));
        }
    }

    /** Lets the JVMs of Debezium and Kafka compile the code of the workloads. */
    private void warmUp(String name) throws Exception {
        for (int index = 0; index < WARM_UP_BACKLOGS; index++) {
            double rate = measure(Workload.BACKLOG, Contender.DEBEZIUM, 0).get(Figure.PER_SECOND);
            Main.progress("%s, warm-up: Debezium drained %.0f events per second".formatted(name, rate));
        }
        if (options.workloads().contains(Workload.STEADY)) {
            measure(Workload.STEADY, Contender.DEBEZIUM, Math.min(3 * options.steadySeconds(), 15));
        }
    }

    private Round round(Workload workload, int index) throws Exception {
        List<Contender> order = new ArrayList<>(List.of(Contender.values()));
        if (workload == Workload.BACKLOG) {
            order.remove(Contender.NO_OUTBOX);
        }
        // Each round starts with the next contender.
        Collections.rotate(order, -index);
        Map<Contender, Map<Figure, Double>> all = new EnumMap<>(Contender.class);
        for (Contender contender : order) {
            all.put(contender, measure(workload, contender, options.steadySeconds()));
        }
        order.remove(Contender.NO_OUTBOX);
        if (workload == Workload.STEADY) {
            for (Figure figure : ABOVE_BASELINE) {
                double baseline = all.get(Contender.NO_OUTBOX).get(figure);
                order.forEach(contender -> all.get(contender).merge(figure, -baseline, Double::sum));
            }
        }
        Figure compared = workload == Workload.BACKLOG ? Figure.PER_SECOND : Figure.CPU_US;
        Figure ratio = workload == Workload.BACKLOG ? Figure.RATIO_TO_DEBEZIUM : Figure.CPU_RATIO;
        for (Contender contender : order) {
            all.get(contender).put(ratio, all.get(contender).get(compared) / all.get(Contender.DEBEZIUM).get(compared));
        }
        return new Round(all);
    }

    private Map<Figure, Double> measure(Workload workload, Contender contender, int steadySeconds) throws Exception {
        boolean isBacklog = workload == Workload.BACKLOG;
        debezium.set("poll.interval.ms", isBacklog ? BACKLOG_POLL_MILLIS : options.debeziumPollMillis());
        Stage stage = stages.get(contender);
        return isBacklog ? Backlog.run(stage, options.events()) : Steady.run(stage, steadySeconds);
    }
}
