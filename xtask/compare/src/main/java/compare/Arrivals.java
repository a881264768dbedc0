package compare;

import java.util.BitSet;
import java.util.function.Consumer;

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

    synchronized long nanos(int number) {
        return nanos[number];
    }

    /** Reads the remaining events, and fails unless each number below {@code count} arrived exactly once. */
    void verify(Broker broker, Relay relay, int count) throws Exception {
        broker.readUntil(this, "all " + count + " events", () -> relay.process().isAlive() && firstMissing() >= count);
        synchronized (this) {
            if (duplicates > 0) {
                throw new IllegalStateException(duplicates + " events arrived twice, which makes the counts wrong; "
                        + "repeat the comparison on a quiet machine");
            }
        }
    }
}
