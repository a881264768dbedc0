package compare;

import java.time.Instant;
import java.util.Map;

/**
 * A backlog whose events take a fixed number of keys in turn, in a {@link SourceTable} or a {@link NewTable}. The
 * rates of its contenders differ widely, but also depend on the size of the backlog. So all get the same size, and a
 * slow contender is stopped at a time limit.
 */
final class KeyedBacklog extends Backlog {
    private final int secondsMax;

    KeyedBacklog(Stage stage, int secondsMax) {
        super(stage, Events.PAYLOAD_BYTES);
        this.secondsMax = secondsMax;
    }

    /** The clock runs from the first arrival to the last, or to the time limit. No postponed work is measured. */
    @Override
    Map<Figure, Double> drain(After after) throws Exception {
        prepare();
        stage.awaitQuiet(false, 1);
        stage.relay().start();

        long early = awaitArrivals(1, 5);
        Usage start = stage.usage(true);
        if (early >= events) {
            throw new IllegalStateException("the backlog was drained before the clock started; raise --events");
        }
        long all = awaitEnd(start.nanos() + secondsMax * 1_000_000_000L);
        Usage used = stage.usage(true).since(start);
        if (all == early) {
            throw new IllegalStateException(
                    Options.name(stage.contender()) + " published nothing for " + secondsMax + " s");
        }
        Map<Figure, Double> figures = Figure.of(used, all - early);
        figures.put(Figure.EVENTS, (double) events);
        figures.put(Figure.SECONDS, used.seconds());
        figures.put(Figure.MEMORY_MIB, Usage.peakMebibytes(stage.relay().process()));

        stage.relay().stop();
        if (stage.contender().isPush()) {
            checkRecordedPushes();
        }
        if (after != After.NOTHING) {
            figures.put(Figure.OUT_OF_ORDER, (double) countOutOfOrder());
        }
        stage.truncate();
        stage.broker().reset();
        return figures;
    }

    @Override
    int prepare() throws Exception {
        Contender contender = stage.contender();
        Database database = stage.database();
        Instant began = Instant.now();
        Events.writeInBulk(stage, 0, events, number -> {
            if (contender.isRiver()) {
                return RiverRelay.insert(number);
            }
            String key = "CONCAT('order-', MOD(%s, %d))".formatted(number, contender.keys);
            if (contender.hasOneTime()) {
                return NewTable.insertAt(began, number, key);
            }
            return contender.hasNewTable() ? NewTable.insert(database, number, key) : SourceTable.insert(number, key);
        });
        database.execute(database.choose("ANALYZE TABLE ", "ANALYZE ") + contender.table());
        return events;
    }

    /** Waits for the last arrival or the deadline, and returns the number of arrivals. */
    private long awaitEnd(long deadlineNanos) throws Exception {
        long arrived = 0;
        while (arrived < events && System.nanoTime() < deadlineNanos && stage.relay().process().isAlive()) {
            // Counting takes the broker's time, so count often only near the end.
            Thread.sleep(arrived < events * 3L / 4 ? 50 : 5);
            arrived = stage.broker().unread();
        }
        return arrived;
    }

    /** Fails unless the stopped sender has recorded as many successes as the handler has received requests. */
    private void checkRecordedPushes() throws Exception {
        Contender contender = stage.contender();
        String isSent = contender.isRiver() ? "state = 'completed'" : "status = 'SENT'";
        long sent = stage.database().number("SELECT COUNT(*) FROM " + contender.table() + " WHERE " + isSent);
        long arrived = stage.broker().unread();
        if (sent != arrived) {
            throw new IllegalStateException("%s recorded %d events as sent, but the handler received %d"
                    .formatted(Options.name(contender), sent, arrived));
        }
    }

    /** Reads all that the stopped relay has published. Fails if an event arrived twice. */
    private int countOutOfOrder() throws Exception {
        long published = stage.broker().unread();
        KeyOrder order = new KeyOrder(stage.contender().keys);
        stage.broker().readUntil(order, published + " messages", () -> order.messages() >= published);
        if (order.duplicates() > 0) {
            throw new IllegalStateException(order.duplicates() + " events arrived twice, which makes the counts wrong; "
                    + "repeat the comparison on a quiet machine");
        }
        return order.outOfOrder();
    }
}
