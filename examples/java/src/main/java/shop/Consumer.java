package shop;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.Delivery;
import java.io.IOException;
import java.net.URISyntaxException;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.HexFormat;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.dao.DataAccessException;
import org.springframework.dao.DataIntegrityViolationException;
import org.springframework.dao.DuplicateKeyException;
import org.springframework.transaction.TransactionException;

final class Consumer {
    /** The name of the [[consumer]] in consign.toml. */
    private static final String NAME = "points";
    private static final Logger LOG = LoggerFactory.getLogger(Consumer.class);

    private final Database db;

    Consumer(Database db) {
        this.db = db;
    }

    /** Ends only with an exception. Run it under a supervisor that restarts it. */
    void run(String url, String queue) throws Exception {
        var factory = new ConnectionFactory();
        try {
            factory.setUri(url);
        } catch (URISyntaxException | IllegalArgumentException quotesThePassword) {
            throw new IllegalArgumentException("AMQP_URL must be an amqp:// URL with a percent-encoded password");
        }
        factory.setHandshakeTimeout(60_000);
        factory.setAutomaticRecoveryEnabled(false);
        try (Connection connection = factory.newConnection()) {
            Channel channel = connection.createChannel();
            channel.basicQos(10);
            var ended = new CompletableFuture<String>();
            channel.basicConsume(queue, /* autoAck */ false,
                (tag, delivery) -> handle(channel, delivery),
                tag -> ended.complete("the broker cancelled the consumer"),
                (tag, signal) -> ended.complete(signal.getMessage()));
            throw new IOException(ended.get());
        }
    }

    /** Acknowledges a message after its commit, and rejects a message that can never be applied. */
    private void handle(Channel channel, Delivery delivery) throws IOException {
        long tag = delivery.getEnvelope().getDeliveryTag();
        String id = delivery.getProperties().getMessageId();
        while (channel.isOpen()) {
            try {
                awardPoints(id, OrderPaid.parse(delivery.getBody()));
                channel.basicAck(tag, /* multiple */ false);
                return;
            } catch (BadMessageException | DataIntegrityViolationException error) {
                LOG.warn("rejecting message {}: {}", id, error.getMessage());
                channel.basicReject(tag, /* requeue */ false);
                return;
            } catch (DataAccessException | TransactionException error) {
                // Keep the message during an outage. Requeueing would use up the queue's delivery limit.
                LOG.warn("retrying message {}: {}", id, error.getMostSpecificCause().getMessage());
                LockSupport.parkNanos(TimeUnit.SECONDS.toNanos(1));
            }
        }
    }

    /** Applies each order once, however often it is delivered. */
    private void awardPoints(String eventId, OrderPaid event) {
        String key = "order:" + event.orderId() + ":paid";
        String fingerprint = sha256(event.userId() + ":" + event.amount());
        try {
            db.transactions().executeWithoutResult(status -> {
                db.jdbc().sql("""
                        INSERT INTO consumed_operation (consumer_name, business_key, event_id, fingerprint)
                        VALUES (?, ?, ?, ?)""")
                    .params(NAME, key, eventId, fingerprint)
                    .update();
                int rows = db.jdbc().sql("UPDATE account SET points = points + ? WHERE user_id = ?")
                    .params(event.amount(), event.userId())
                    .update();
                if (rows != 1) {
                    throw new BadMessageException("the user has no account");
                }
            });
        } catch (DuplicateKeyException duplicate) {
            // Only an existing marker proves a duplicate, and its fingerprint must match.
            String first = db.jdbc().sql("""
                    SELECT COALESCE(fingerprint, '') FROM consumed_operation
                    WHERE consumer_name = ? AND business_key = ?""")
                .params(NAME, key)
                .query(String.class)
                .single();
            if (!first.equals(fingerprint)) {
                throw new BadMessageException(key + " was already applied with another user or amount");
            }
        }
    }

    private static String sha256(String text) {
        try {
            return HexFormat.of().formatHex(MessageDigest.getInstance("SHA-256").digest(text.getBytes(UTF_8)));
        } catch (NoSuchAlgorithmException impossible) {
            throw new AssertionError(impossible);
        }
    }
}
