package conformance;

import java.util.ArrayList;
import java.util.List;
import java.util.logging.Handler;
import java.util.logging.Level;
import java.util.logging.LogRecord;
import java.util.logging.Logger;

/** Collects the package's warnings. Without another backend, System.Logger writes to java.util.logging. */
final class Log extends Handler {
    // A logger without a reference would be collected, together with its handlers.
    private final Logger logger = Logger.getLogger("consign.outbox");
    private final List<String> warnings = new ArrayList<>();

    Log() {
        logger.addHandler(this);
    }

    synchronized List<String> take() {
        var taken = List.copyOf(warnings);
        warnings.clear();
        return taken;
    }

    @Override
    public synchronized void publish(LogRecord entry) {
        if (entry.getLevel().intValue() >= Level.WARNING.intValue()) {
            warnings.add(entry.getMessage());
        }
    }

    @Override
    public void flush() {}

    @Override
    public void close() {}
}
