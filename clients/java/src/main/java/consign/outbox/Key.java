package consign.outbox;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.joining;

import java.math.BigDecimal;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.Arrays;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import tools.jackson.core.JacksonException;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

/**
 * Gives each message a business key and a fingerprint, as consign's own consumers compute them. A name is a
 * top-level field of the payload, a bound name, {@code event_id} or {@code event_type}.
 */
public final class Key {
    private static final int CHARACTERS_MAX = 128;
    private static final int DEPTH_MAX = 128;
    private static final int DIGITS_MAX = 1000;
    private static final JsonMapper EXACT =
        JsonMapper.builder().enable(DeserializationFeature.USE_BIG_DECIMAL_FOR_FLOATS).build();
    // consign sorts by UTF-8 bytes, and Java by UTF-16 code units.
    private static final Comparator<String> BY_BYTES =
        Comparator.comparing(name -> name.getBytes(UTF_8), Arrays::compareUnsigned);

    record Identity(String key, String fingerprint) {}

    /** Text and names alternate. */
    private final String[] parts;
    private final List<String> fingerprint;
    private final Map<String, String> pointers;

    private Key(String[] parts, List<String> fingerprint, Map<String, String> pointers) {
        this.parts = parts;
        this.fingerprint = fingerprint;
        this.pointers = pointers;
    }

    /** Takes a template such as {@code "order:{orderId}:paid"}. The fingerprint covers the whole payload. */
    public static Key of(String template) {
        if (!template.matches("[^{}]*\\{[A-Za-z_]\\w*}([^{}]+\\{[A-Za-z_]\\w*})*[^{}]*")) {
            throw new IllegalArgumentException(
                "invalid key " + template + ": use at least one {name}, and text between any two");
        }
        return new Key(template.split("[{}]", -1), null, Map.of());
    }

    /** Compares only these names. Without names, every message with an applied key is a duplicate. */
    public Key withFingerprint(String... names) {
        if (List.of(names).contains("event_id")) {
            throw new IllegalArgumentException("invalid fingerprint: pass payload fields, without event_id");
        }
        return new Key(parts, List.of(names), pointers);
    }

    /** Binds a name to a JSON pointer, such as {@code "/user/id"}. */
    public Key withBinding(String name, String pointer) {
        if (!pointer.matches("(/([^/~]|~[01])*)*")) {
            throw new IllegalArgumentException("invalid binding " + name + ": write a JSON pointer, such as /a/b");
        }
        var extended = new HashMap<>(pointers);
        extended.put(name, pointer);
        return new Key(parts, fingerprint, extended);
    }

    Identity identify(String id, String type, String json) throws NoSuchAlgorithmException {
        JsonNode payload;
        String content;
        try {
            payload = EXACT.readValue(json, JsonNode.class);
            content = canonical(payload, 0);
        } catch (JacksonException | ArithmeticException | NumberFormatException error) {
            throw new RejectException(Inbox.NOT_JSON, error);
        }
        Function<String, JsonNode> value = name -> switch (name) {
            case "event_id" -> id == null ? EXACT.nullNode() : EXACT.stringNode(id);
            case "event_type" -> EXACT.stringNode(type);
            default -> payload.at(pointers.getOrDefault(name, "/" + name));
        };
        String key = render(value);
        if (fingerprint != null) {
            if (fingerprint.isEmpty()) {
                return new Identity(key, null);
            }
            var fields = EXACT.createObjectNode();
            fingerprint.forEach(name -> fields.set(name, value.apply(name)));
            content = canonical(fields, -1);
        }
        byte[] digest = MessageDigest.getInstance("SHA-256").digest(content.getBytes(UTF_8));
        return new Identity(key, HexFormat.of().formatHex(digest));
    }

    private String render(Function<String, JsonNode> values) {
        var key = new StringBuilder(parts[0]);
        for (int index = 1; index < parts.length; index += 2) {
            String name = parts[index];
            String suffix = parts[index + 1];
            JsonNode value = values.apply(name);
            String text = value.isNumber() || value.isBoolean() ? canonical(value, 0)
                : value.isString() ? value.stringValue() : "";
            if (text.isEmpty() || text.contains("\0")) {
                throw new RejectException(
                    "the key needs " + name + " as a number, a boolean or a non-empty string without NUL");
            }
            if (index + 2 < parts.length && (text + suffix).indexOf(suffix) != text.length()) {
                throw new RejectException(
                    name + " contains \"" + suffix + "\", which follows it in the key: use another separator");
            }
            key.append(text).append(suffix);
        }
        int characters = key.codePointCount(0, key.length());
        if (characters > CHARACTERS_MAX) {
            throw new RejectException("the key has " + characters + " characters, but the limit is " + CHARACTERS_MAX);
        }
        return key.toString();
    }

    /** Returns a text that is equal for equal JSON. */
    static String canonical(String json) {
        return canonical(EXACT.readTree(json), 0);
    }

    private static String canonical(JsonNode value, int depth) {
        if (depth > DEPTH_MAX) {
            throw new RejectException("the payload is nested deeper than " + DEPTH_MAX);
        }
        return switch (value.getNodeType()) {
            case BOOLEAN -> value.asString();
            case NUMBER -> plain(value.decimalValue().stripTrailingZeros());
            case STRING -> quote(value.stringValue());
            case ARRAY -> value.valueStream().map(item -> canonical(item, depth + 1)).collect(joining(",", "[", "]"));
            case OBJECT -> value.propertyNames().stream().sorted(BY_BYTES)
                .map(name -> quote(name) + ":" + canonical(value.get(name), depth + 1))
                .collect(joining(",", "{", "}"));
            default -> "null";
        };
    }

    private static String plain(BigDecimal number) {
        if (Math.abs((long) number.scale()) + number.precision() > DIGITS_MAX) {
            throw new RejectException("the payload has a number with more than " + DIGITS_MAX + " digits");
        }
        return number.toPlainString();
    }

    private static String quote(String text) {
        var quoted = new StringBuilder("\"");
        text.codePoints().forEach(point -> {
            if (Character.getType(point) == Character.SURROGATE) {
                throw new RejectException(Inbox.NOT_JSON);
            } else if (point < ' ') {
                quoted.append("\\u").append(HexFormat.of().toHexDigits((char) point));
            } else {
                quoted.append(point == '"' || point == '\\' ? "\\" : "").appendCodePoint(point);
            }
        });
        return quoted.append('"').toString();
    }
}
