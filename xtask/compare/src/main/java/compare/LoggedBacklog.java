package compare;

/**
 * Debezium's backlog. It is written once, and each drain reads it again from the same position in the log.
 *
 * <p>No other contender may write between the first drain and {@link #resize}, because Debezium would have to
 * read those changes in the middle of its backlog.
 */
final class LoggedBacklog extends Backlog {
    /**
     * The events after the measured ones. Debezium reads ahead of what it publishes, and must not reach the changes
     * of other contenders while its clock runs.
     */
    private static final int UNMEASURED_TAIL = 20_000;

    private final DebeziumRelay debezium;
    private final boolean inBulk;
    private int written;

    LoggedBacklog(Stage stage, DebeziumRelay debezium, int payloadBytes, boolean inBulk) throws Exception {
        super(stage, payloadBytes);
        this.debezium = debezium;
        this.inBulk = inBulk;
        // Debezium needs a stored position in the log that precedes the backlog.
        debezium.capture(stage.database(), stage.contender().table());
        stage.startAndProbe();
        debezium.stop();
        debezium.savePosition();
        stage.broker().reset();
    }

    @Override
    void resize(int size) throws Exception {
        events = size;
        extendTo(size + UNMEASURED_TAIL);
    }

    @Override
    int prepare() throws Exception {
        extendTo(events);
        debezium.capture(stage.database(), stage.contender().table());
        debezium.restorePosition();
        return written;
    }

    @Override
    Usage startOfPostponedWork(Usage atLastArrival) throws Exception {
        // Skipping the changes of other contenders is no part of Debezium's work.
        stage.awaitQuiet(true, Wait.LIMIT_SECONDS);
        return stage.usage(true);
    }

    @Override
    void finish() throws Exception {
        debezium.stop();
        debezium.dropPosition();
        stage.broker().reset();
    }

    @Override
    void release() throws Exception {
        debezium.capture(stage.database(), stage.contender().table());
        debezium.forget();
        stage.truncate();
    }

    private void extendTo(int count) throws Exception {
        if (count <= written) {
            return;
        }
        long startNanos = System.nanoTime();
        if (inBulk) {
            Events.writeInBulk(stage, payloadBytes, written, count);
        } else {
            Events.writeWithOrders(stage, payloadBytes, written, count);
        }
        Main.progress("wrote %d events for %s in %.1f s"
                .formatted(count - written, Options.name(stage.contender()), (System.nanoTime() - startNanos) / 1e9));
        written = count;
    }
}
