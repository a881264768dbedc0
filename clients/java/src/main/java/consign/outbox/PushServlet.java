package consign.outbox;

import static java.nio.charset.StandardCharsets.UTF_8;

import jakarta.servlet.http.HttpServlet;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.net.URLDecoder;
import java.security.GeneralSecurityException;
import java.security.MessageDigest;
import java.time.Instant;
import java.util.Base64;
import java.util.Objects;
import java.util.stream.Stream;
import javax.crypto.Mac;
import javax.crypto.spec.SecretKeySpec;

/** Receives the messages that consign pushes, and verifies their Standard Webhooks signature. */
public final class PushServlet extends HttpServlet {
    static final String CONTENT_TYPE = "text/plain;charset=utf-8";
    private static final long serialVersionUID = 1L;
    private static final int SECRET_BYTES_MIN = 24;
    private static final int CLOCK_SKEW_SECONDS_MAX = 300;

    record Reply(int status, String text) {}

    private final transient Inbox inbox;
    private final transient SecretKeySpec key;

    /** Takes the content of consign's signing key file, which starts with {@code whsec_}. */
    public PushServlet(Inbox inbox, String secret) {
        boolean isWellFormed = secret.strip().matches("whsec_[A-Za-z0-9+/]+={0,2}");
        byte[] bytes = Base64.getDecoder().decode(isWellFormed ? secret.strip().substring("whsec_".length()) : "");
        if (bytes.length < SECRET_BYTES_MIN) {
            throw new IllegalArgumentException(
                "the secret must be whsec_ and at least " + SECRET_BYTES_MIN + " bytes in base64");
        }
        this.inbox = Objects.requireNonNull(inbox, "inbox");
        this.key = new SecretKeySpec(bytes, "HmacSHA256");
    }

    @Override
    protected void doPost(HttpServletRequest request, HttpServletResponse response) throws IOException {
        var reply = respond(request);
        response.setStatus(reply.status());
        response.setContentType(CONTENT_TYPE);
        response.getWriter().write(reply.text());
    }

    Reply respond(HttpServletRequest request) throws IOException {
        byte[] body = request.getInputStream().readNBytes(Store.PAYLOAD_BYTES_MAX + 1);
        if (body.length > Store.PAYLOAD_BYTES_MAX) {
            return new Reply(413, "the body is larger than 1 MiB");
        }
        // Idempotency-Key has the same value as webhook-id, but the signature does not cover it.
        String id = header(request, "webhook-id");
        String timestamp = header(request, "webhook-timestamp");
        byte[] expected = sign(id + "." + timestamp + ".", body);
        var signatures = Stream.of(header(request, "webhook-signature").split(" "));
        if (id.isEmpty() || signatures.noneMatch(each -> MessageDigest.isEqual(expected, each.getBytes(UTF_8)))) {
            return new Reply(401, "the signature is missing or wrong");
        }
        if (!timestamp.matches("[0-9]{1,12}")
                || Math.abs(Instant.now().getEpochSecond() - Long.parseLong(timestamp)) > CLOCK_SKEW_SECONDS_MAX) {
            return new Reply(401, "the timestamp is more than five minutes off");
        }
        String type = header(request, "Consign-Event-Type").replaceAll("%(?!\\p{XDigit}{2})", "%25");
        var result = inbox.receive(id, URLDecoder.decode(type, UTF_8), body, true);
        int status = switch (result.action()) {
            case ACK -> 204;
            case REJECT -> 422;
            case RETRY -> 500;
        };
        return new Reply(status, Objects.requireNonNullElse(result.reason(), ""));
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

    private static String header(HttpServletRequest request, String name) {
        return Objects.requireNonNullElse(request.getHeader(name), "");
    }
}
