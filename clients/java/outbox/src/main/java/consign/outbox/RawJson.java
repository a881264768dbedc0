package consign.outbox;

import java.util.Objects;

/** A payload that is already serialized. The text must be valid JSON, and is stored as it is. */
public record RawJson(String text) {
    public RawJson {
        if (!Json.isValid(Objects.requireNonNull(text, "text"))) {
            throw new IllegalArgumentException("the serialized payload is not valid JSON");
        }
    }
}
