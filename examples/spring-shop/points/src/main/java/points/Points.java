package points;

import static java.nio.charset.StandardCharsets.UTF_8;

import consign.outbox.Codec;
import consign.outbox.ConflictException;
import consign.outbox.Event;
import consign.outbox.Inbox;
import consign.outbox.OnceKey;
import consign.outbox.SpringStore;
import java.util.Map;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.amqp.core.Message;
import org.springframework.amqp.rabbit.annotation.RabbitListener;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.stereotype.Component;

@Component
class Points {
    private static final Logger LOG = LoggerFactory.getLogger(Points.class);
    private static final String ADD_POINTS =
        "INSERT INTO account VALUES (:userId, :amount, 0) ON DUPLICATE KEY UPDATE points = points + :amount";

    private final JdbcClient jdbc;
    private final Codec codec;
    private final Inbox inbox;
    private final SpringStore store;

    Points(JdbcClient jdbc, Codec codec, Inbox inbox, SpringStore store) {
        this.jdbc = jdbc;
        this.codec = codec;
        this.inbox = inbox;
        this.store = store;
    }

    @RabbitListener(queues = "shop-points")
    void receive(Message message) {
        var order = codec.read(new String(message.getBody(), UTF_8), OrderPaid.class);
        try {
            if (!award(order, message.getMessageProperties().getMessageId())) {
                LOG.info("skipped a duplicate of order {}", order.orderId());
            }
        } catch (ConflictException conflict) {
            // A retry cannot help, and the order service still has the event.
            LOG.error("order {} was already applied with other values", order.orderId());
        }
    }

    boolean award(OrderPaid order, String eventId) {
        var key = OnceKey.of("order:" + order.orderId() + ":paid").withEventId(eventId)
            .withValues(Map.of("userId", order.userId(), "amount", order.amount()));
        return inbox.once(key, () -> {
            jdbc.sql(ADD_POINTS).paramSource(order).update();
            store.emit(Event.of("TextDue", order));
            store.emit(Event.of("PointsAwarded", order));
        });
    }
}
