package compare;

import java.io.Closeable;
import java.util.EnumMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.TimeUnit;

/** Measures the latency of events that are written at random times, and what they cost the database. */
final class Ordinary {
    /** In events a second. */
    static final List<Integer> RATES = List.of(0, 2, 50, 500);
    /** The round trip between relay and database with {@code --only ordinary/delay}. */
    static final int DELAY_MILLIS = 20;

    private static final int CONNECTIONS = 8;
    /** PostgreSQL and its JDBC driver each start to cache a statement after five executions. */
    private static final int PROBES = 12 * CONNECTIONS;
    /** Lets the relay record the probes and return to its idle pace. */
    private static final int PAUSE_MILLIS = 1000;

    private Ordinary() {}

    /** Contenders with the same {@code seed} get their events at the same times. */
    static Map<Figure, Double> run(Stage stage, int rate, int seconds, long seed) throws Exception {
        int events = rate * seconds;
        // These are the times of a Poisson process, given its number of events. Every round thus has the exact rate.
        long[] dueNanos = new Random(seed).longs(events, 0, TimeUnit.SECONDS.toNanos(seconds)).sorted().toArray();
        Arrivals arrivals = new Arrivals(events);
        Relay relay = stage.relay();
        String name = Options.name(stage.contender());
        Map<Figure, Double> figures;

        relay.start();
        try (Load load = new Load(stage, CONNECTIONS, dueNanos)) {
            load.commitProbes(PROBES);
            Wait.until("the first events of " + name,
                    () -> relay.process().isAlive() && stage.broker().unread() >= PROBES);

            Closeable reading = stage.broker().read(arrivals);
            try (reading) {
                Thread.sleep(PAUSE_MILLIS);
                figures = measure(stage, load, seconds);
                if (events - arrivals.firstMissing() > 2 * rate) {
                    Main.progress("warning: " + name + " fell behind, so the database's figures are too low");
                }
                Wait.until("all " + events + " events of " + name,
                        () -> relay.process().isAlive() && arrivals.firstMissing() >= events);
                // The observer still reads, so that it sees duplicates that follow the last event.
                relay.stop();
                Wait.until("the last messages of " + name, () -> stage.broker().unread() == 0);
            }
            arrivals.checkNoDuplicates();
            figures.putAll(arrivals.latencies(load, 0, events));
        }

        stage.truncate();
        stage.broker().reset();
        return figures;
    }

    private static Map<Figure, Double> measure(Stage stage, Load load, int seconds) throws Exception {
        Activity before = Activity.read(stage.database());
        Usage start = stage.usage(true);
        load.start();
        Thread.sleep(seconds * 1000L);
        load.awaitEnd();
        Usage used = stage.usage(true).since(start);
        Activity activity = Activity.read(stage.database()).since(before);
        if (used.seconds() > seconds * 1.05) {
            Main.progress("warning: " + Options.name(stage.contender())
                    + ": the producers did not keep their rate, so the figures are not comparable");
        }

        return new EnumMap<>(Map.of(
                Figure.PER_SECOND, load.committed() / used.seconds(),
                Figure.DATABASE_CPU_PERCENT, used.database() / 1e4 / used.seconds(),
                Figure.RELAY_CPU_PERCENT, used.relay() / 1e4 / used.seconds(),
                Figure.STATEMENTS_PER_SECOND, activity.statements() / used.seconds(),
                Figure.ROLLBACK_PERCENT, activity.rollbackPercent(),
                Figure.OTHERS_PERCENT, used.othersPercent()));
    }
}
