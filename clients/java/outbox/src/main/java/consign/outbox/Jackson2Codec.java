package consign.outbox;

import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.util.Objects;

/** A codec on a mapper of Jackson 2, which Spring Boot 2 and 3 use. */
public final class Jackson2Codec implements Codec {
    private final ObjectMapper mapper;

    public Jackson2Codec(ObjectMapper mapper) {
        this.mapper = Objects.requireNonNull(mapper, "mapper");
    }

    @Override
    public String write(Object payload) {
        try {
            // The mapper would write the other Jackson's tree as a bean, without its data.
            return Json.isTree(payload, "tools.jackson") ? payload.toString() : mapper.writeValueAsString(payload);
        } catch (JsonProcessingException error) {
            throw new IllegalArgumentException("Jackson cannot write a " + payload.getClass().getName(), error);
        }
    }

    @Override
    public <T> T read(String json, Class<T> type) {
        try {
            return mapper.readValue(json, type);
        } catch (JsonProcessingException error) {
            throw new RejectException("the payload is invalid for the handler", error);
        }
    }
}
