package consign.outbox;

import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** Notices two places in the application that pass the same key to once(), such as two listeners of one event. */
final class Callers {
    private static final int KEYS_MAX = 1000;

    /** For the latest keys. Each lambda expression has a class of its own. */
    private final Map<String, Class<?>> classes = new LinkedHashMap<>();

    /** Names both tasks if the key came with another one before. */
    synchronized Optional<String> collision(String key, Class<?> task) {
        Class<?> first = classes.computeIfAbsent(key, absent -> task);
        if (classes.size() > KEYS_MAX) {
            classes.remove(classes.keySet().iterator().next());
        }
        return first == task ? Optional.empty()
            : Optional.of(Stream.of(first, task).map(Class::getName).sorted().collect(Collectors.joining(" and ")));
    }
}
