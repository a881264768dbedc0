package consign.outbox;

/**
 * Converts payloads to and from JSON. It must be thread-safe.
 *
 * @see Jackson2Codec
 * @see Jackson3Codec
 */
public interface Codec {
    String write(Object payload);

    /** Throws a {@link RejectException} if the JSON does not fit the class. */
    <T> T read(String json, Class<T> type);
}
