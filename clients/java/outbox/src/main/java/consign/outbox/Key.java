package consign.outbox;

import java.math.BigDecimal;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import java.util.regex.Pattern;

/**
 * Gives each message a business key and a fingerprint, as consign's own consumers compute them. A name is a
 * top-level field of the payload, a bound name, {@code event_id} or {@code event_type}.
 */
public final class Key {
    static final int CHARACTERS_MAX = 128;
    private static final Pattern BRACE = Pattern.compile("[{}]");
    private static final Object ABSENT = new Object();

    private static final int HASH_DIGITS = 12;
    private static final int CONTENT_DIGITS = 48;
    private static final int OUTBOX_DIGITS = 15;
    private static final int TYPED_DIGITS = 15;
    // Starts the default fingerprint of consign's own consumers, which also covers the type.
    private static final String OTHER_KIND = "content:";
    private static final Pattern STORED_TYPED = Pattern.compile("(?:^" + OTHER_KIND + "|#)(.{" + TYPED_DIGITS + "})");

    /** {@code typed} is a hash of the payload and the type, if the key has the id, which two producers can share. */
    record Identity(String key, String fingerprint, String typed) {}

    final String template;
    final List<String> fingerprint;
    private final Map<String, String> pointers;
    private final boolean isShared;
    private final boolean isFingerprintOptional;

    private Key(String template, List<String> fingerprint, Map<String, String> pointers, boolean isShared,
            boolean isFingerprintOptional) {
        this.template = template;
        this.fingerprint = fingerprint;
        this.pointers = pointers;
        this.isShared = isShared;
        this.isFingerprintOptional = isFingerprintOptional;
    }

    /** Takes a template such as {@code "order:{orderId}:paid"}. The fingerprint covers the whole payload. */
    public static Key of(String template) {
        if (!template.matches("[^{}]*\\{[A-Za-z_]\\w*}([^{}]+\\{[A-Za-z_]\\w*})*[^{}]*")) {
            throw new IllegalArgumentException(
                "invalid key " + template + ": use at least one {name}, and text between any two");
        }
        return new Key(template, null, Map.of(), false, false);
    }

    /** Compares only these names. Without names, every message with an applied key is a duplicate. */
    public Key withFingerprint(String... names) {
        if (List.of(names).contains("event_id")) {
            throw new IllegalArgumentException("invalid fingerprint: pass payload fields, without event_id");
        }
        return new Key(template, List.of(names), pointers, isShared, isFingerprintOptional);
    }

    /** Binds a name to a JSON pointer, such as {@code "/user/id"}. */
    public Key withBinding(String name, String pointer) {
        if (!pointer.matches("(/([^/~]|~[01])*)*")) {
            throw new IllegalArgumentException("invalid binding " + name + ": write a JSON pointer, such as /a/b");
        }
        var extended = new HashMap<>(pointers);
        extended.put(name, pointer);
        return new Key(template, fingerprint, extended, isShared, isFingerprintOptional);
    }

    /** Declares that another event type reports the same operation under this template. Only one is applied. */
    public Key shared() {
        return new Key(template, fingerprint, pointers, true, isFingerprintOptional);
    }

    /** Declares that a payload may have none of the fingerprint's names, which silences a warning. */
    public Key withOptionalFingerprint() {
        return new Key(template, fingerprint, pointers, isShared, true);
    }

    /** Returns a text that changes if the key does, but not if only a name changes. All packages compute the same. */
    String hash() {
        String[] parts = BRACE.split(template, -1);
        for (int index = 1; index < parts.length; index += 2) {
            parts[index] = parts[index].matches("event_(id|type)") ? parts[index] : pointer(parts[index]);
        }
        return Json.sha256(String.join("\n", parts)).substring(0, HASH_DIGITS);
    }

    /** Returns whether messages of two event types would get the same business key by mistake. */
    boolean collidesWith(Key other) {
        return canCollide() && other.canCollide() && withoutNames().equals(other.withoutNames());
    }

    private boolean canCollide() {
        return !isShared && !template.contains("{event_id}") && !template.contains("{event_type}");
    }

    private String withoutNames() {
        return template.replaceAll("\\{\\w+}", "{}");
    }

    /** Returns whether the payload has none of the fingerprint's names by mistake. */
    boolean lacksFingerprint(Object payload) {
        if (fingerprint == null || isFingerprintOptional) {
            return false;
        }
        var fields = fingerprint.stream().filter(name -> !name.equals("event_type")).toList();
        return !fields.isEmpty() && fields.stream().allMatch(name -> Json.at(payload, pointer(name), ABSENT) == ABSENT);
    }

    Identity identify(String id, String type, Object payload) {
        String content = Json.canonical(payload);
        Function<String, Object> value = name -> switch (name) {
            case "event_id" -> id;
            case "event_type" -> type;
            default -> Json.at(payload, pointer(name), null);
        };
        String key = render(value);
        if (fingerprint != null) {
            if (fingerprint.isEmpty()) {
                return new Identity(key, null, null);
            }
            var fields = new HashMap<String, Object>();
            fingerprint.forEach(name -> fields.put(name, value.apply(name)));
            content = Json.canonical(fields, -1);
        }
        String digest = Json.sha256(content);
        boolean comparesType = fingerprint == null && template.contains("{event_id}");
        return new Identity(key, digest, comparesType ? hashWithType(digest, type) : null);
    }

    /** Returns the first digits of the default fingerprint of consign's own consumers. */
    private static String hashWithType(String content, String type) {
        return Json.sha256("fingerprint=" + content + type).substring(OTHER_KIND.length()).substring(0, TYPED_DIGITS);
    }

    /**
     * Ends a marker's fingerprint with a hash of the outbox's name, because two tenants can have the same key. The
     * column has room for the hash of either the outbox or the type.
     */
    static String toStore(Identity identity, String outbox) {
        boolean hasRoom = outbox == null || outbox.isEmpty();
        return hasRoom && identity.typed() != null ? contentPart(identity.fingerprint()) + "#" + identity.typed()
            : withOutbox(identity, outbox);
    }

    /** Returns the fingerprint with the outbox's part, but without the type's. */
    static String withOutbox(Identity identity, String outbox) {
        return outbox == null || outbox.isEmpty() ? identity.fingerprint()
            : contentPart(identity.fingerprint()) + "@" + Json.sha256(outbox).substring(0, OUTBOX_DIGITS);
    }

    /** Compares each of the type, the content and the outbox that both sides know. */
    static boolean isSameOperation(String own, String typed, String stored) {
        var storedTyped = STORED_TYPED.matcher(stored == null ? "" : stored);
        if (typed != null && storedTyped.find() && !storedTyped.group(1).equals(typed)) {
            return false;
        }

        boolean isComparable =
            !contentPart(own).isEmpty() && !contentPart(stored).isEmpty() && !stored.startsWith(OTHER_KIND);
        boolean hasSameContent = !isComparable || contentPart(own).equals(contentPart(stored));
        return hasSameContent
            && (outboxPart(own).isEmpty() || outboxPart(stored).isEmpty()
                || outboxPart(own).equals(outboxPart(stored)));
    }

    private static String contentPart(String stored) {
        String content = stored == null ? "" : stored.split("@", -1)[0];
        return content.substring(0, Math.min(content.length(), CONTENT_DIGITS));
    }

    private static String outboxPart(String stored) {
        return stored == null || !stored.contains("@") ? "" : stored.substring(stored.indexOf('@') + 1);
    }

    /** Throws a {@link RejectException} unless the marker table can hold the business key unchanged. */
    static String check(String key) {
        if (key == null || key.isEmpty()
                || key.codePoints().anyMatch(point -> point == 0 || Character.getType(point) == Character.SURROGATE)) {
            throw new RejectException("the key must be non-empty Unicode text without NUL");
        }
        int characters = key.codePointCount(0, key.length());
        if (characters > CHARACTERS_MAX) {
            throw new RejectException("the key has " + characters + " characters, but the limit is " + CHARACTERS_MAX);
        }
        return key;
    }

    private String pointer(String name) {
        return pointers.getOrDefault(name, "/" + name);
    }

    private String render(Function<String, Object> values) {
        // Text and names alternate.
        String[] parts = BRACE.split(template, -1);
        var key = new StringBuilder(parts[0]);
        for (int index = 1; index < parts.length; index += 2) {
            String name = parts[index];
            String suffix = parts[index + 1];
            Object value = values.apply(name);
            String text = value instanceof BigDecimal || value instanceof Boolean ? Json.canonical(value)
                : value instanceof String string ? string : "";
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
        return check(key.toString());
    }
}
