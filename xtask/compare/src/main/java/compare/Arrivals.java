package compare;

import java.util.BitSet;
import java.util.Map;
import java.util.function.Consumer;
import java.util.stream.IntStream;

/** Records when the observer read each event. */
final class Arrivals implements Consumer<byte[]> {
    private final BitSet seen = new BitSet();
    private final long[] nanos;
    private int duplicates;

    Arrivals(int eventsMax) {
        nanos = new long[eventsMax];
    }

    @Override
    public synchronized void accept(byte[] payload) {
        int number = Events.number(payload);
        if (number >= Events.PROBE) {
            return;
        }
        if (seen.get(number)) {
            duplicates++;
        } else {
            seen.set(number);
            nanos[number] = System.nanoTime();
        }
    }

    /** Returns the lowest number that has not arrived. */
    synchronized int firstMissing() {
        return seen.nextClearBit(0);
    }

    /** Returns the latency of the events from {@code first} to below {@code end}, or nothing if there are none. */
    synchronized Map<Figure, Double> latencies(Load load, int first, int end) {
        double[] millis = IntStream.range(first, end)
                .mapToDouble(number -> (nanos[number] - load.commitNanos(number)) / 1e6)
                .sorted()
                .toArray();
        if (millis.length == 0) {
            return Map.of();
        }
        return Map.of(
                Figure.LATENCY_MEDIAN_MS, millis[millis.length / 2],
                Figure.LATENCY_P99_MS, millis[(int) (millis.length * 99L / 100)]);
    }

    /** Reads the remaining events, and fails unless each number below {@code count} arrived exactly once. */
    void verify(Broker broker, Relay relay, int count) throws Exception {
        broker.readUntil(this, "all " + count + " events", () -> relay.process().isAlive() && firstMissing() >= count);
        checkNoDuplicates();
    }

    synchronized void checkNoDuplicates() {
        if (duplicates > 0) {
            throw new IllegalStateException(duplicates + " events arrived twice, which makes the counts wrong; "
                    + "repeat the comparison on a quiet machine");
        }
    }
}
