package shop;

import tools.jackson.core.JacksonException;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

/** The payload of the event. */
record OrderPaid(long orderId, long userId, long amount) {
    private static final String RULE = "orderId, userId and amount must be positive integers";

    OrderPaid {
        if (orderId <= 0 || userId <= 0 || amount <= 0) {
            throw new BadMessageException(RULE);
        }
    }

    static OrderPaid parse(byte[] payload) {
        try {
            JsonNode json = JsonMapper.shared().readTree(payload);
            return new OrderPaid(integer(json, "orderId"), integer(json, "userId"), integer(json, "amount"));
        } catch (JacksonException error) {
            // The parser's error is dropped because it can quote the payload, which does not belong in a log.
            throw new BadMessageException(RULE);
        }
    }

    /** Unlike data binding with the default settings, this accepts neither "7" nor 7.5. */
    private static long integer(JsonNode json, String name) {
        if (!json.path(name).isIntegralNumber()) {
            throw new BadMessageException(RULE);
        }
        return json.path(name).longValue();
    }

    String toJson() {
        return JsonMapper.shared().writeValueAsString(this);
    }
}
