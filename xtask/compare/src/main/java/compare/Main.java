package compare;

import java.util.ArrayList;
import java.util.EnumMap;
import java.util.List;
import java.util.OptionalInt;
import java.util.concurrent.Callable;
import java.util.stream.IntStream;

/**
 * Runs Debezium, a batch poller, job queues and consign in turn on the same servers.
 * {@code cargo xtask compare} starts it.
 *
 * <ul>
 *   <li>{@link Options} is the command line, and {@link Servers} starts and removes the servers.
 *   <li>{@link Pair} runs the rounds for one {@link Database} and one {@link Broker}, and {@link Lineup} sets up
 *       a {@link Stage} for each contender. {@link Report} prints each {@link Figure}.
 *   <li>{@link Backlog}, {@link LoggedBacklog}, {@link Steady} and {@link Ordinary} are the measurements.
 *       {@link DelayProxy} adds round-trip time.
 *   <li>{@link Relay} controls the process of a {@link Contender}. {@link DebeziumEngineMain} is the program
 *       in Debezium's process, and publishes through a {@link Sink}.
 *   <li>{@link Events} and each {@link Producer} of a {@link Load} write events with {@link EventIds}, and
 *       {@link Arrivals} checks that they arrive. {@link Usage} reads the CPU time and memory of the processes, and
 *       {@link Activity} the database's counters.
 *   <li>{@link KeyedBacklog} measures consign and a poller on a {@link SourceTable} or a {@link NewTable}. The poller
 *       is the {@link PollerRelay} for Kafka, or {@link RocketMqPollerMain}. {@link KeyOrder} checks the order.
 *   <li>For pushes, consign and the {@link RiverRelay} send a keyed backlog to the {@link PushHandler}.
 *       {@link GoPrograms} builds the latter two, and the {@link GoPollerRelay} for the ordinary load.
 *   <li>{@link Wire} compares the Kafka records of both relays for the {@link WireRows}.
 *   <li>{@link Workers} runs the rounds of {@code --only worker}, which has its own {@link WorkerOptions}. A
 *       {@link WorkerRun} measures one {@link Worker}, and {@link WorkerPrograms} installs them.
 *   <li>{@link SpringOutboxes} runs those of {@code --only spring}. A {@link SpringRun} measures a {@link SpringOutbox}.
 * </ul>
 */
public final class Main {
    private static final long START_NANOS = System.nanoTime();

    private Main() {}

    public static void main(String[] arguments) {
        Callable<Boolean> comparison;
        try {
            comparison = parse(List.of(arguments));
        } catch (IllegalArgumentException error) {
            System.err.println("compare: " + error.getMessage() + "; `cargo xtask help` lists the options");
            System.exit(2);
            return;
        }
        if (Boolean.getBoolean("compare.checkOptions")) {
            return;
        }
        int code = 1;
        try {
            code = comparison.call() ? 0 : 1;
        } catch (IllegalStateException error) {
            progress("error: " + error.getMessage());
        } catch (Exception error) {
            progress("error: " + error);
            error.printStackTrace();
        } finally {
            // Runs the shutdown hook of Servers, although the clients' threads may still be alive.
            System.exit(code);
        }
    }

    private static Callable<Boolean> parse(List<String> arguments) {
        if (selects(arguments, SpringOutboxes.NAME)) {
            return SpringOutboxes.parse(arguments)::run;
        }
        if (selects(arguments, WorkerOptions.NAME)) {
            WorkerOptions options = WorkerOptions.parse(arguments);
            return () -> Workers.run(options);
        }
        Options options = Options.parse(arguments);
        return () -> run(options);
    }

    private static boolean selects(List<String> arguments, String name) {
        return IntStream.range(1, arguments.size())
                .filter(index -> arguments.get(index - 1).equals("--only"))
                .anyMatch(index -> Options.names(arguments.get(index)).contains(name));
    }

    private static boolean run(Options options) throws Exception {
        if (options.isPush() || options.isOrdinary()) {
            GoPrograms.build();
        }
        Servers servers = Servers.start(options);
        if (options.wire()) {
            return new Wire(options, servers).run();
        }
        List<Pair.Result> results = new ArrayList<>();
        try {
            for (Database.Kind database : options.databases()) {
                for (Broker.Kind broker : options.brokers()) {
                    for (OptionalInt rate : options.rates()) {
                        var result = new Pair.Result(database, broker, rate, new EnumMap<>(Options.Workload.class));
                        results.add(result);
                        Pair.run(options, servers, result);
                    }
                }
            }
        } finally {
            // A failure must not discard the rounds that were already measured.
            results.removeIf(result -> result.rounds().isEmpty());
            if (!results.isEmpty()) {
                Report.print(options, servers, results);
            }
        }
        return true;
    }

    /** Prints to stderr, because stdout is reserved for the results. */
    static void progress(String message) {
        if (!Servers.isStopping()) {
            System.err.printf("compare: [%d s] %s%n", (System.nanoTime() - START_NANOS) / 1_000_000_000, message);
        }
    }
}
