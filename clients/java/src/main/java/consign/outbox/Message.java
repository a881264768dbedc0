package consign.outbox;

import java.util.Map;

/**
 * What a handler knows about a message besides its payload.
 *
 * @param id null if the message has none; for a pushed message, the request's {@code webhook-id}
 * @param headers with names in lower case; for a pushed message, those of its event, and none of its HTTP request
 */
public record Message(String id, String type, Map<String, String> headers) {}
