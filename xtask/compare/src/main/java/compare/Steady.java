package compare;

import java.util.Map;
import java.util.stream.LongStream;

/**
 * Measures a relay that keeps up with one transaction every millisecond. The observer first reads events to measure
 * their latency. It then disconnects, so that the CPU time does not include the broker's deliveries to it.
 */
final class Steady {
    private static final int PER_SECOND = 1000;
    private static final int CONNECTIONS = 16;
    /** The events that warm up connections and caches. */
    private static final int UNMEASURED = PER_SECOND / 2;
    private static final int LATENCY_SAMPLES = PER_SECOND;

    private Steady() {}

    static Map<Figure, Double> run(Stage stage, int seconds) throws Exception {
        Relay relay = stage.relay();
        if (relay != null) {
            stage.startAndProbe();
        }
        int eventsMax = (seconds + Wait.LIMIT_SECONDS) * PER_SECOND;
        Arrivals arrivals = new Arrivals(eventsMax);
        long[] dueNanos = LongStream.range(0, eventsMax).map(number -> number * 1_000_000_000 / PER_SECOND).toArray();
        Load load = new Load(stage, CONNECTIONS, dueNanos);
        load.start();
        if (relay == null) {
            Wait.until("the first transactions", () -> load.committed() >= UNMEASURED);
        } else {
            stage.broker().readUntil(arrivals, "the first events of " + Options.name(stage.contender()),
                    () -> relay.process().isAlive() && arrivals.firstMissing() >= UNMEASURED + LATENCY_SAMPLES);
        }

        int before = load.committed();
        Usage start = stage.usage(true);
        Thread.sleep(seconds * 1000L);
        int measured = load.committed() - before;
        Map<Figure, Double> figures = Figure.of(stage.usage(true).since(start), measured);
        int events = load.stop();
        load.close();
        if (Math.abs(figures.get(Figure.PER_SECOND) / PER_SECOND - 1) > 0.05) {
            warn(stage, "the producers did not keep their rate, so the CPU time is not comparable");
        }

        if (relay != null) {
            // A relay that falls behind would appear cheap, because it has not yet paid for all events.
            long waiting = events - arrivals.firstMissing() - stage.broker().unread();
            if (waiting > PER_SECOND / 2) {
                warn(stage, waiting + " events were still waiting, so the CPU time is too low");
            }
            arrivals.verify(stage.broker(), relay, events);
            figures.putAll(arrivals.latencies(load, UNMEASURED, UNMEASURED + LATENCY_SAMPLES));
            figures.put(Figure.MEMORY_MIB, Usage.peakMebibytes(relay.process()));
        }
        stage.clear();
        return figures;
    }

    private static void warn(Stage stage, String message) {
        Main.progress("warning: " + Options.name(stage.contender()) + ": " + message);
    }
}
