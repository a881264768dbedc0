package consign.outbox;

import java.util.Objects;
import tools.jackson.core.JacksonException;
import tools.jackson.databind.json.JsonMapper;

/** A codec on a mapper of Jackson 3, which Spring Boot 4 uses. */
public final class Jackson3Codec implements Codec {
    private final JsonMapper mapper;

    public Jackson3Codec(JsonMapper mapper) {
        this.mapper = Objects.requireNonNull(mapper, "mapper");
    }

    @Override
    public String write(Object payload) {
        // The mapper would write the other Jackson's tree as a bean, without its data.
        return Json.isTree(payload, "com.fasterxml.jackson") ? payload.toString() : mapper.writeValueAsString(payload);
    }

    @Override
    public <T> T read(String json, Class<T> type) {
        try {
            return mapper.readValue(json, type);
        } catch (JacksonException error) {
            throw new RejectException("the payload is invalid for the handler", error);
        }
    }
}
