package consign.outbox;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.math.BigDecimal;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import tools.jackson.core.JacksonException;
import tools.jackson.core.JsonParser;
import tools.jackson.core.JsonPointer;
import tools.jackson.core.JsonToken;
import tools.jackson.core.ObjectReadContext;
import tools.jackson.core.json.JsonFactory;

/**
 * Exact and canonical JSON. A value is a Map, a List, a String, a BigDecimal, a Boolean or null. This class uses only
 * Jackson 3's parser, because its mapper does not work with the jackson-annotations of Spring Boot 2 and 3.
 */
final class Json {
    static final String INVALID = "the payload is not valid JSON in UTF-8";
    private static final int DEPTH_MAX = 128;
    private static final int DIGITS_MAX = 1000;
    private static final JsonFactory FACTORY = new JsonFactory();
    // consign sorts by UTF-8 bytes, and Java by UTF-16 code units.
    private static final Comparator<String> BY_BYTES =
        Comparator.comparing(name -> name.getBytes(UTF_8), Arrays::compareUnsigned);

    private Json() {}

    /** Throws a {@link RejectException} unless the text is exactly one JSON value. */
    static Object parse(String text) {
        try (var parser = FACTORY.createParser(ObjectReadContext.empty(), text)) {
            if (parser.nextToken() == null) {
                throw new RejectException(INVALID);
            }
            Object value = read(parser);
            if (parser.nextToken() != null) {
                throw new RejectException(INVALID);
            }
            return value;
        } catch (JacksonException | NumberFormatException error) {
            throw new RejectException(INVALID, error);
        }
    }

    static boolean isValid(String text) {
        try {
            parse(text);
            return true;
        } catch (RejectException invalid) {
            return false;
        }
    }

    /** Returns whether the object is a tree of the Jackson with this package name. Its toString() is JSON. */
    static boolean isTree(Object value, String jackson) {
        return value != null && Stream.<Class<?>>iterate(value.getClass(), type -> type != null, Class::getSuperclass)
            .anyMatch(type -> type.getName().equals(jackson + ".databind.JsonNode"));
    }

    /** Returns the value at the JSON pointer, or {@code absent}. */
    static Object at(Object root, String pointer, Object absent) {
        Object value = root;
        for (var step = JsonPointer.compile(pointer); !step.matches(); step = step.tail()) {
            int index = step.getMatchingIndex();
            if (value instanceof Map<?, ?> object && object.containsKey(step.getMatchingProperty())) {
                value = object.get(step.getMatchingProperty());
            } else if (value instanceof List<?> array && index >= 0 && index < array.size()) {
                value = array.get(index);
            } else {
                return absent;
            }
        }
        return value;
    }

    /** Returns a text that is equal for equal JSON. */
    static String canonical(Object value) {
        return canonical(value, 0);
    }

    static String canonical(Object value, int depth) {
        var out = new StringBuilder();
        appendCanonical(out, value, depth);
        return out.toString();
    }

    static String sha256(String text) {
        try {
            return HexFormat.of().formatHex(MessageDigest.getInstance("SHA-256").digest(text.getBytes(UTF_8)));
        } catch (NoSuchAlgorithmException error) {
            throw new IllegalStateException("every Java platform must have SHA-256", error);
        }
    }

    // The parser limits the depth of this recursion.
    private static Object read(JsonParser parser) {
        return switch (parser.currentToken()) {
            case START_OBJECT -> {
                var object = new HashMap<String, Object>();
                for (String name = parser.nextName(); name != null; name = parser.nextName()) {
                    parser.nextToken();
                    object.put(name, read(parser));
                }
                yield object;
            }
            case START_ARRAY -> {
                var array = new ArrayList<>();
                while (parser.nextToken() != JsonToken.END_ARRAY) {
                    array.add(read(parser));
                }
                yield array;
            }
            case VALUE_STRING -> parser.getString();
            case VALUE_NUMBER_INT, VALUE_NUMBER_FLOAT -> parser.getDecimalValue();
            case VALUE_TRUE, VALUE_FALSE -> parser.getBooleanValue();
            default -> null;
        };
    }

    private static void appendCanonical(StringBuilder out, Object value, int depth) {
        if (depth > DEPTH_MAX) {
            throw new RejectException("the payload is nested deeper than " + DEPTH_MAX);
        } else if (value instanceof BigDecimal number) {
            out.append(plain(number));
        } else if (value instanceof String text) {
            appendQuoted(out, text);
        } else if (value instanceof List<?> array) {
            out.append('[');
            for (int index = 0; index < array.size(); index++) {
                appendCanonical(out.append(index == 0 ? "" : ","), array.get(index), depth + 1);
            }
            out.append(']');
        } else if (value instanceof Map<?, ?> object) {
            String[] names = object.keySet().toArray(new String[0]);
            Arrays.sort(names, BY_BYTES);

            out.append('{');
            for (int index = 0; index < names.length; index++) {
                appendQuoted(out.append(index == 0 ? "" : ","), names[index]);
                appendCanonical(out.append(':'), object.get(names[index]), depth + 1);
            }
            out.append('}');
        } else {
            out.append(value);
        }
    }

    private static String plain(BigDecimal written) {
        BigDecimal number;
        try {
            number = written.stripTrailingZeros();
        } catch (ArithmeticException error) {
            throw new RejectException(INVALID, error);
        }
        if (Math.abs((long) number.scale()) + number.precision() > DIGITS_MAX) {
            throw new RejectException("the payload has a number with more than " + DIGITS_MAX + " digits");
        }
        return number.toPlainString();
    }

    private static void appendQuoted(StringBuilder out, String text) {
        out.append('"');
        for (int index = 0; index < text.length();) {
            int point = text.codePointAt(index);
            index += Character.charCount(point);

            if (point >= Character.MIN_SURROGATE && point <= Character.MAX_SURROGATE) {
                throw new RejectException(INVALID);
            } else if (point < ' ') {
                out.append("\\u").append(HexFormat.of().toHexDigits((char) point));
            } else if (point == '"' || point == '\\') {
                out.append('\\').append((char) point);
            } else {
                out.appendCodePoint(point);
            }
        }
        out.append('"');
    }
}
