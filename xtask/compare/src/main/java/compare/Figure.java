package compare;

import java.util.EnumMap;
import java.util.Locale;
import java.util.Map;

/** What is measured for a contender in one round. The lower-case name is the key in the JSON output. */
enum Figure {
    PER_SECOND("per second", 0),
    MILLISECONDS("     ms", 1),
    INSERT_MILLISECONDS("INSERT ms", 1),
    RATIO("ratio", 2),
    RATIO_MIN("lowest", 2),
    RATIO_MAX("highest", 2),
    RATIO_TO_DEBEZIUM("/ Debezium", 2),
    RATIO_TO_DEBEZIUM_BULK("/ bulk", 2),
    RATIO_TO_POLLER_ON_NEW_TABLE("/ poller, same table", 2),
    RATIO_TO_POLLER("/ poller", 2),
    RATIO_TO_RIVER("/ River", 2),
    RATIO_TO_BASELINE("/ baseline", 2),
    REFERENCE_PER_SECOND("reference", 0),
    RATIO_TO_REFERENCE("/ reference", 2),
    OUT_OF_ORDER("out of order", 0),
    EVENTS(" events", 0),
    SECONDS("seconds", 1),
    CPU_US("CPU µs", 0),
    CPU_RATIO("CPU / Debezium", 2),
    CPU_RATIO_TO_BASELINE("CPU / baseline", 2),
    DATABASE_CPU_US("database", 1),
    BROKER_CPU_US("broker", 1),
    RELAY_CPU_US("relay", 1),
    WORKER_CPU_US("worker", 1),
    CONSIGN_CPU_US("consign", 1),
    JIT_CPU_US("(JIT)", 0),
    POSTPONED_CPU_US("postponed µs", 0),
    POSTPONED_SECONDS("postponed s", 1),
    DATABASE_CPU_PERCENT("database %", 1),
    DATABASE_CPU_RATIO_TO_POLLER("/ poller", 2),
    RELAY_CPU_PERCENT("relay %", 1),
    STATEMENTS_PER_SECOND("statements/s", 0),
    STATEMENTS_RATIO_TO_POLLER("/ poller", 2),
    ROLLBACK_PERCENT("rollbacks %", 1),
    LATENCY_MEDIAN_MS("median ms", 1),
    LATENCY_MEDIAN_RATIO_TO_POLLER("/ poller", 2),
    LATENCY_P99_MS("p99 ms", 1),
    LATENCY_P99_RATIO_TO_POLLER("/ poller", 2),
    MEMORY_MIB("MiB", 0),
    OTHERS_PERCENT("others %", 0);

    final String title;
    private final int decimals;

    Figure(String title, int decimals) {
        this.title = title;
        this.decimals = decimals;
    }

    String format(double value) {
        return String.format(Locale.ROOT, "%." + decimals + "f", value);
    }

    /** Returns the rate and the CPU time per event of an interval. */
    static Map<Figure, Double> of(Usage used, long events) {
        return new EnumMap<>(Map.of(
                PER_SECOND, events / used.seconds(),
                CPU_US, used.total() / events,
                DATABASE_CPU_US, used.database() / events,
                BROKER_CPU_US, used.broker() / events,
                RELAY_CPU_US, used.relay() / events,
                JIT_CPU_US, used.compilers() / events,
                OTHERS_PERCENT, used.othersPercent()));
    }
}
