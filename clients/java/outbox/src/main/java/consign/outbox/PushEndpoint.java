package consign.outbox;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.InputStream;
import java.net.URLDecoder;
import java.net.URLEncoder;
import java.security.GeneralSecurityException;
import java.security.MessageDigest;
import java.time.Instant;
import java.util.Base64;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.TreeMap;
import java.util.function.Function;
import java.util.stream.Stream;
import javax.crypto.Mac;
import javax.crypto.spec.SecretKeySpec;

/** Verifies and applies a pushed message. It names no servlet class, because Spring 5 has javax.servlet. */
final class PushEndpoint {
    private static final int SECRET_BYTES_MIN = 24;
    private static final int CLOCK_SKEW_SECONDS_MAX = 300;
    private static final Set<String> POSTPONING = Set.of("busy", "later", "retry");
    private static final String OLD_SENDER =
        "the request has no Consign-Signature: upgrade consign to the version of this package";
    private static final System.Logger LOG = System.getLogger(Inbox.class.getName());

    record Reply(int status, String text, Map<String, String> headers) {
        Reply(int status, String text) {
            this(status, text, new HashMap<>(Map.of("Content-Type", "text/plain;charset=utf-8")));
        }
    }

    private final Inbox inbox;
    private final SecretKeySpec key;

    PushEndpoint(Inbox inbox, String secret) {
        boolean isWellFormed = secret.strip().matches("whsec_[A-Za-z0-9+/]+={0,2}");
        byte[] bytes = Base64.getDecoder().decode(isWellFormed ? secret.strip().substring("whsec_".length()) : "");
        if (bytes.length < SECRET_BYTES_MIN) {
            throw new IllegalArgumentException(
                "the secret must be whsec_ and at least " + SECRET_BYTES_MIN + " bytes in base64");
        }
        this.inbox = Objects.requireNonNull(inbox, "inbox");
        this.key = new SecretKeySpec(bytes, "HmacSHA256");
    }

    Reply respond(Map<String, String> requestHeaders, InputStream input) throws IOException {
        return respond(requestHeaders, input, this::apply);
    }

    /** {@code admit} surrounds {@link #apply} for each verified request. */
    Reply respond(Map<String, String> requestHeaders, InputStream input, Function<Inbox.Delivery, Reply> admit)
            throws IOException {
        var headers = new TreeMap<String, String>(String.CASE_INSENSITIVE_ORDER);
        headers.putAll(requestHeaders);
        byte[] body = input.readNBytes(Store.PAYLOAD_BYTES_MAX + 1);
        if (body.length > Store.PAYLOAD_BYTES_MAX) {
            return new Reply(413, "the body is larger than 1 MiB");
        }
        // Idempotency-Key has the same value as webhook-id, but the signature does not cover it.
        String id = headers.getOrDefault("webhook-id", "");
        String timestamp = headers.getOrDefault("webhook-timestamp", "");
        String prefix = id + "." + timestamp + ".";
        if (id.isEmpty() || !isSigned(headers.getOrDefault("webhook-signature", ""), prefix, body)) {
            return new Reply(401, "the signature is missing or wrong");
        }

        // That signature covers only the id, the time and the body. This one covers the type and the headers.
        String signatures = headers.get("Consign-Signature");
        if (signatures == null) {
            LOG.log(System.Logger.Level.WARNING, "refused a push, because " + OLD_SENDER);
            return new Reply(401, OLD_SENDER);
        }
        String encodedType = headers.getOrDefault("Consign-Event-Type", "");
        String json = headers.getOrDefault("Consign-Headers", "");
        if (!isSigned(signatures, String.join("\n", "consign", id, timestamp, encodedType, json), new byte[0])) {
            return new Reply(401, "the signature of the type and the headers is wrong");
        }

        if (!timestamp.matches("[0-9]{1,12}")
                || Math.abs(Instant.now().getEpochSecond() - Long.parseLong(timestamp)) > CLOCK_SKEW_SECONDS_MAX) {
            return new Reply(401, "the timestamp is more than five minutes off");
        }
        String type = URLDecoder.decode(encodedType.replaceAll("%(?!\\p{XDigit}{2})", "%25"), UTF_8);
        return admit.apply(inbox.new Delivery(id, type, body, eventHeaders(json), true));
    }

    Reply apply(Inbox.Delivery delivery) {
        var result = inbox.receive(delivery);
        int status = switch (result.action()) {
            case ACK -> 204;
            case REJECT -> 422;
            case RETRY -> 500;
        };
        var reply = new Reply(status, Objects.requireNonNullElse(result.reason(), ""));
        String kind = resultKind(result, delivery);
        reply.headers().put("Consign-Result", kind);
        if (delivery.key() != null) {
            reply.headers().put("Consign-Key", URLEncoder.encode(delivery.key(), UTF_8).replace("+", "%20"));
        }
        if (POSTPONING.contains(kind)) {
            long seconds = result.retryAfter().getSeconds() + (result.retryAfter().getNano() > 0 ? 1 : 0);
            reply.headers().put("Retry-After", Long.toString(seconds));
        }
        return reply;
    }

    /** Returns the value of Consign-Result, which decides whether consign counts the attempt. */
    private static String resultKind(Result result, Inbox.Delivery delivery) {
        if (delivery.answer() != null) {
            return delivery.answer().kind();
        } else if (result.outcome() == Result.Outcome.DUPLICATE) {
            return "duplicate";
        } else if (result.outcome() == Result.Outcome.APPLIED) {
            return delivery.key() == null ? "skipped" : "applied";
        } else if (result.action() == Result.Action.REJECT) {
            return "rejected";
        } else if (result.error() instanceof LockWait.MarkerLockedException) {
            return "busy";
        } else if (result.error() instanceof RetryLaterException) {
            return "later";
        }
        return delivery.isDatabaseFailing() ? "unavailable" : "error";
    }

    /** Returns the event's own headers, which consign sends as a JSON object. */
    private static Map<String, String> eventHeaders(String json) {
        var headers = new HashMap<String, String>();
        if (Json.isValid(json) && Json.parse(json) instanceof Map<?, ?> object) {
            object.forEach((name, value) -> {
                if (value instanceof String text) {
                    headers.put((String) name, text);
                }
            });
        }
        return headers;
    }

    private boolean isSigned(String signatures, String prefix, byte[] body) {
        byte[] expected = sign(prefix, body);
        return Stream.of(signatures.split(" ")).anyMatch(each -> MessageDigest.isEqual(expected, each.getBytes(UTF_8)));
    }

    private byte[] sign(String prefix, byte[] body) {
        try {
            var mac = Mac.getInstance(key.getAlgorithm());
            mac.init(key);
            mac.update(prefix.getBytes(UTF_8));
            return ("v1," + Base64.getEncoder().encodeToString(mac.doFinal(body))).getBytes(UTF_8);
        } catch (GeneralSecurityException error) {
            throw new IllegalStateException("every Java platform must have HmacSHA256", error);
        }
    }
}
