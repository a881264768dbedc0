package shop.checks;

import java.util.Map;
import java.util.concurrent.Callable;

final class Outcome {
    private Outcome() {}

    /** Returns the call's value, or its error with the root cause. */
    static Map<String, Object> of(Callable<?> call) {
        try {
            return Map.of("value", call.call());
        } catch (Exception error) {
            Throwable root = error;
            while (root.getCause() != null) {
                root = root.getCause();
            }
            return Map.of("error", error + " / " + root);
        }
    }
}
