package compare;

import java.util.Map;

/** Fills the outbox while the relay is stopped, and measures how the relay drains it. */
final class Backlog {
    private Backlog() {}

    static Map<Figure, Double> run(Stage stage, int events) throws Exception {
        if (stage.contender() == Contender.DEBEZIUM) {
            // Debezium needs a stored position in the log that precedes the backlog.
            stage.startAndProbe();
            stage.relay().stop();
            stage.broker().reset();
        }
        Events.fill(stage.database(), stage.contender(), events);
        stage.awaitQuiet(false, 1);
        stage.relay().start();

        // The clock starts when a twentieth has arrived, which excludes the start of either relay.
        long early = awaitArrivals(stage, events / 20, 5);
        Usage start = stage.usage(true);
        if (early >= events) {
            throw new IllegalStateException("the backlog was drained before the clock started; raise --events");
        }
        // Counting takes the broker's time, so count often only near the end.
        long late = awaitArrivals(stage, events * 3L / 4, 50);
        long all = late >= events ? late : awaitArrivals(stage, events, 5);
        Usage end = stage.usage(true);
        Map<Figure, Double> figures = Figure.of(end.since(start), all - early);

        deleteSentRows(stage);
        Usage postponed = stage.usage(true).since(end);
        figures.put(Figure.POSTPONED_CPU_US, (postponed.database() + postponed.relay()) / events);
        figures.put(Figure.POSTPONED_SECONDS, postponed.seconds());
        figures.put(Figure.MEMORY_MIB, Usage.peakMebibytes(stage.relay().process()));
        new Arrivals(events).verify(stage.broker(), stage.relay(), events);
        stage.clear();
        return figures;
    }

    /** Waits until the broker holds {@code count} messages, and returns how many it holds. */
    private static long awaitArrivals(Stage stage, long count, int intervalMillis) throws Exception {
        long[] unread = {0};
        Wait.until(count + " events of " + Options.name(stage.contender()), intervalMillis, () -> {
            unread[0] = stage.broker().unread();
            return unread[0] >= count || !stage.relay().process().isAlive();
        });
        return unread[0];
    }

    /** Does the work that is left after the last arrival, until the table is empty and its space is free. */
    private static void deleteSentRows(Stage stage) throws Exception {
        Database database = stage.database();
        String table = stage.contender().table;
        if (stage.contender() == Contender.APPEND_ONLY) {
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
