package compare;

import java.io.IOException;
import java.sql.SQLException;
import java.util.concurrent.atomic.AtomicBoolean;

/** A contender with its servers, and the steps that the workloads share. {@code NO_OUTBOX} has no relay. */
record Stage(Database database, Broker broker, long brokerPid, Contender contender, Relay relay) {
    private static final int QUIET_MILLIS = 150;
    /** The share of one core below which the processes count as idle. */
    private static final double QUIET_SHARE = 0.15;

    Usage usage(boolean withRelay) throws IOException {
        return Usage.read(database.server.pid(), brokerPid, withRelay && relay != null ? relay.process() : null);
    }

    /** Starts the relay, and inserts events until one arrives. Debezium skips the rows that precede its start. */
    void startAndProbe() throws Exception {
        relay.start();
        Wait.until("the first event of " + Options.name(contender), 50, () -> {
            if (relay.process().isAlive() && broker.unread() > 0) {
                return true;
            }
            Events.insertProbe(database, contender, Events.PROBE);
            return false;
        });
        // Debezium may fail to store its position if it is stopped while it reads, so let it catch up.
        AtomicBoolean caughtUp = new AtomicBoolean();
        Events.insertProbe(database, contender, Events.PROBE + 1);
        broker.readUntil(payload -> caughtUp.compareAndSet(false, Events.number(payload) > Events.PROBE),
                "the last probe", () -> relay.process().isAlive() && caughtUp.get());
    }

    /** Waits until background work, such as InnoDB's purge, has ended. Gives up after {@code secondsMax}. */
    void awaitQuiet(boolean withRelay, int secondsMax) throws Exception {
        Wait.atMost(secondsMax, 0, () -> {
            Usage before = usage(withRelay);
            Thread.sleep(QUIET_MILLIS);
            Usage used = usage(withRelay).since(before);
            return used.total() / 1e6 < QUIET_SHARE * used.seconds();
        });
    }

    /** Stops the relay, and leaves nothing that could slow the next contender down. */
    void clear() throws Exception {
        if (relay != null) {
            relay.stop();
            relay.forget();
        }
        truncate();
        broker.reset();
    }

    void truncate() throws SQLException {
        database.execute("TRUNCATE TABLE orders");
        if (relay != null) {
            database.execute("TRUNCATE TABLE " + contender.table());
        }
        if (contender.hasSourceTable() && !contender.isPoller()) {
            database.execute("TRUNCATE TABLE " + SourceTable.RETRY_TABLE);
        }
        if (contender.isPush() && !contender.isRiver()) {
            database.execute("TRUNCATE TABLE consign_effect_doubt");
            database.execute("TRUNCATE TABLE consign_effect_result");
        }
        if (contender.isAppendOnly() && database.kind == Database.Kind.MYSQL) {
            // A relay that is stopped right after a backlog has not cleared its receipts.
            database.execute("TRUNCATE TABLE consign_receipt");
        }
    }
}
