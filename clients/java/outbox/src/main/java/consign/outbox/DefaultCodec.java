package consign.outbox;

import java.util.function.Function;
import tools.jackson.databind.json.JsonMapper;

/** Jackson 3's shared mapper. It is loaded at its first use, because a store may never need to convert a payload. */
final class DefaultCodec implements Codec {
    @Override
    public String write(Object payload) {
        return use(codec -> codec.write(payload));
    }

    @Override
    public <T> T read(String json, Class<T> type) {
        return use(codec -> codec.read(json, type));
    }

    private static <T> T use(Function<Codec, T> conversion) {
        try {
            return conversion.apply(new Jackson3Codec(JsonMapper.shared()));
        } catch (LinkageError error) {
            throw new IllegalStateException("Jackson 3 does not work on this class path, as on Spring Boot 2 and 3: "
                + "inject the auto-configured SpringStore, or pass a Jackson2Codec to the store's constructor", error);
        }
    }
}
