package consign.outbox;

import java.lang.System.Logger.Level;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** Logs each distinct warning once. */
final class Warnings {
    private static final int REMEMBERED_MAX = 1000;

    private final Set<String> logged = ConcurrentHashMap.newKeySet();
    private final System.Logger log;

    Warnings(Class<?> owner) {
        log = System.getLogger(owner.getName());
    }

    void warn(String format, Object... values) {
        String text = format.formatted(values);
        if (logged.size() >= REMEMBERED_MAX) {
            logged.clear();
        }
        if (logged.add(text)) {
            log.log(Level.WARNING, text);
        }
    }
}
