package shop;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.standardwebhooks.Webhook;
import com.standardwebhooks.exceptions.WebhookVerificationException;
import com.sun.net.httpserver.Headers;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.util.concurrent.Executors;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.dao.DataAccessException;
import org.springframework.dao.DataIntegrityViolationException;
import org.springframework.dao.DuplicateKeyException;
import org.springframework.transaction.TransactionException;

final class Receiver {
    private static final int BODY_BYTES_MAX = 1 << 20;
    private static final Logger LOG = LoggerFactory.getLogger(Receiver.class);

    private final Database db;
    private final Webhook webhook;

    Receiver(Database db, Webhook webhook) {
        this.db = db;
        this.webhook = webhook;
    }

    void start(int port) throws IOException {
        var server = HttpServer.create(new InetSocketAddress("127.0.0.1", port), 0);
        server.setExecutor(Executors.newFixedThreadPool(8));
        server.createContext("/events", exchange -> {
            try (exchange) {
                // A longer body is cut short, so its signature does not match.
                byte[] body = exchange.getRequestBody().readNBytes(BODY_BYTES_MAX);
                boolean isPost = exchange.getRequestMethod().equals("POST");
                exchange.sendResponseHeaders(isPost ? handle(exchange.getRequestHeaders(), body) : 405, -1);
            }
        });
        server.start();
    }

    /** Returns the HTTP status. */
    private int handle(Headers headers, byte[] body) {
        String key = headers.getFirst("Idempotency-Key");
        try {
            webhook.verify(new String(body, UTF_8), headers);
            // The signature covers webhook-id, but not Idempotency-Key.
            if (!headers.getFirst("webhook-id").equals(key)) {
                return 401;
            }
            addSpending(key, OrderPaid.parse(body));
            return 204;
        } catch (WebhookVerificationException error) {
            return 401;
        } catch (DuplicateKeyException repeated) {
            return 204;
        } catch (BadMessageException | DataIntegrityViolationException error) {
            return 422;
        } catch (DataAccessException | TransactionException error) {
            LOG.warn("request {} failed, and consign will retry it: {}", key, error.getMessage());
            return 503;
        }
    }

    /** Throws DuplicateKeyException if the key was already applied. */
    private void addSpending(String key, OrderPaid event) {
        db.transactions().executeWithoutResult(status -> {
            db.jdbc().sql("INSERT INTO received_request (idempotency_key) VALUES (?)").param(key).update();
            int rows = db.jdbc().sql("UPDATE account SET spent = spent + ? WHERE user_id = ?")
                .params(event.amount(), event.userId())
                .update();
            if (rows != 1) {
                throw new BadMessageException("the user has no account");
            }
        });
    }
}
