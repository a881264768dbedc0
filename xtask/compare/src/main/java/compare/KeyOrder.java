package compare;

import java.util.BitSet;
import java.util.function.Consumer;

/** Counts the events of a {@link KeyedBacklog} that first arrive after a later event of their key. */
final class KeyOrder implements Consumer<byte[]> {
    private final BitSet seen = new BitSet();
    /** The highest number that has arrived for each key. */
    private final int[] highest;
    private int messages;
    private int outOfOrder;

    KeyOrder(int keys) {
        highest = new int[keys];
    }

    @Override
    public synchronized void accept(byte[] payload) {
        messages++;
        int number = Events.number(payload);
        if (seen.get(number)) {
            return;
        }
        seen.set(number);
        int key = number % highest.length;
        if (number < highest[key]) {
            outOfOrder++;
        } else {
            highest[key] = number;
        }
    }

    synchronized int messages() {
        return messages;
    }

    synchronized int duplicates() {
        return messages - seen.cardinality();
    }

    synchronized int outOfOrder() {
        return outOfOrder;
    }
}
