package compare;

import java.util.Map;

/**
 * Fills the outbox while the relay is stopped, and measures how the relay drains it.
 *
 * <p>consign reads the table, where the size of the writing transactions makes no difference, so each drain
 * gets a table that was filled in bulk. Debezium reads the log, and has a {@link LoggedBacklog}. The comparison
 * with the poller has a {@link KeyedBacklog}.
 */
class Backlog {
    /** What follows the last arrival. Each step includes the one before it. */
    enum After {
        NOTHING,
        VERIFY,
        POSTPONED_WORK
    }

    private static final int EVENTS_MAX = 1_000_000;
    private static final int WARM_UP_DRAINS_MAX = 4;
    private static final double WARM_UP_SECONDS = 1.5;
    /** A rate is stable if it differs from the one before it by at most this share. */
    private static final double STABLE_SHARE = 0.1;
    /** A JVM is warm if its compilers need at most this share of the CPU time of the work. */
    private static final double WARM_JIT_SHARE = 0.25;
    /** Covers the events before the clock starts, and a round that is faster than the warm-up. */
    private static final double SIZE_MARGIN = 1.2;

    final Stage stage;
    final int payloadBytes;
    /** The number of arrivals at which the clock stops. */
    int events;

    Backlog(Stage stage, int payloadBytes) {
        this.stage = stage;
        this.payloadBytes = payloadBytes;
    }

    /** Returns the size of a backlog that lasts for at least {@code seconds} at the given rate. */
    static int sizeFor(double perSecond, double seconds) {
        return (int) Math.min(EVENTS_MAX, Math.ceil(perSecond * seconds * SIZE_MARGIN / 10_000) * 10_000);
    }

    /** Drains short backlogs of {@code eventsMin} to {@code eventsMax} events. Returns the highest rate. */
    final double warmUp(String title, int eventsMin, int eventsMax) throws Exception {
        // These two come first, and have to warm their own JVM as well as the servers.
        boolean hasColdJvm = stage.contender() == Contender.DEBEZIUM || stage.relay() instanceof RocketMqPollerRelay;
        int drainsMax = WARM_UP_DRAINS_MAX * (hasColdJvm ? 2 : 1);
        String name = title + ", warm-up: " + Options.name(stage.contender());
        double previous = 0;
        double highest = 0;
        for (int index = 0; index < drainsMax; index++) {
            events = Math.min(eventsMax, Math.max(eventsMin, sizeFor(highest, WARM_UP_SECONDS)));
            Map<Figure, Double> figures = drain(After.NOTHING);
            double rate = figures.get(Figure.PER_SECOND);
            double jitShare = figures.get(Figure.JIT_CPU_US) / figures.get(Figure.CPU_US);
            Main.progress("%s drained %d events at %.0f per second, with %.0f %% more CPU time for JIT compilers"
                    .formatted(name, events, rate, jitShare * 100));
            highest = Math.max(highest, rate);
            if (Math.abs(rate - previous) <= STABLE_SHARE * previous && jitShare <= WARM_JIT_SHARE) {
                return highest;
            }
            previous = rate;
        }
        Main.progress("warning: " + name + " was not stable after " + drainsMax + " backlogs");
        return highest;
    }

    /** Sets the size for the measured rounds. */
    void resize(int size) throws Exception {
        events = size;
    }

    Map<Figure, Double> drain(After after) throws Exception {
        int written = prepare();
        stage.awaitQuiet(false, 1);
        stage.relay().start();

        // The clock starts when a twentieth has arrived, which excludes the start of either relay.
        long early = awaitArrivals(events / 20, 5);
        Usage start = stage.usage(true);
        if (early >= events) {
            throw new IllegalStateException("the backlog was drained before the clock started; raise --events");
        }
        // Counting takes the broker's time, so count often only near the end.
        long late = awaitArrivals(events * 3L / 4, 50);
        long all = late >= events ? late : awaitArrivals(events, 5);
        Usage end = stage.usage(true);
        Map<Figure, Double> figures = Figure.of(end.since(start), all - early);
        figures.put(Figure.EVENTS, (double) events);
        figures.put(Figure.SECONDS, end.since(start).seconds());

        awaitArrivals(written, 20);
        if (after == After.POSTPONED_WORK) {
            Usage before = startOfPostponedWork(end);
            deleteSentRows();
            Usage postponed = stage.usage(true).since(before);
            figures.put(Figure.POSTPONED_CPU_US, (postponed.database() + postponed.relay()) / written);
            figures.put(Figure.POSTPONED_SECONDS, postponed.seconds());
        }
        figures.put(Figure.MEMORY_MIB, Usage.peakMebibytes(stage.relay().process()));
        if (after != After.NOTHING) {
            new Arrivals(written).verify(stage.broker(), stage.relay(), written);
        }
        finish();
        return figures;
    }

    /** Provides at least {@link #events} events for the next start of the relay, and returns their number. */
    int prepare() throws Exception {
        Events.writeInBulk(stage, payloadBytes, 0, events);
        return events;
    }

    Usage startOfPostponedWork(Usage atLastArrival) throws Exception {
        return atLastArrival;
    }

    /** Ends one drain. */
    void finish() throws Exception {
        stage.clear();
    }

    /** Frees what was kept between the drains. */
    void release() throws Exception {}

    /** Waits until the broker holds {@code count} messages, and returns how many it holds. */
    final long awaitArrivals(long count, int intervalMillis) throws Exception {
        long[] unread = {0};
        Wait.until(count + " events of " + Options.name(stage.contender()), intervalMillis, () -> {
            unread[0] = stage.broker().unread();
            return unread[0] >= count || !stage.relay().process().isAlive();
        });
        return unread[0];
    }

    /** Does the work that is left after the last arrival, until the table is empty and its space is free. */
    private void deleteSentRows() throws Exception {
        Database database = stage.database();
        String table = stage.contender().table();
        if (stage.contender().isAppendOnly()) {
            String anyRow = "SELECT 1 FROM " + table + " LIMIT 1";
            Wait.until("consign to delete the sent rows", 200,
                    () -> stage.relay().process().isAlive() && database.number(anyRow) == 0);
        } else {
            // The relay may still be recording its last batch.
            stage.awaitQuiet(true, 1);
            database.execute("DELETE FROM " + table);
        }
        if (database.kind == Database.Kind.POSTGRES) {
            // Like autovacuum, do not wait for a lock to shorten the file.
            database.execute("VACUUM (TRUNCATE false) " + table);
        }
        stage.awaitQuiet(true, 10);
    }
}
