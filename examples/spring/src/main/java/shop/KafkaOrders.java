package shop;

import consign.outbox.Inbox;
import consign.outbox.OnceKey;
import consign.outbox.RejectException;
import org.apache.kafka.common.TopicPartition;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Profile;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.DeadLetterPublishingRecoverer;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.kafka.support.ExponentialBackOffWithMaxRetries;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.stereotype.Component;

@Component
@Profile("kafka")
public class KafkaOrders {
    private final Inbox inbox;
    private final Points points;

    KafkaOrders(Inbox inbox, Points points) {
        this.inbox = inbox;
        this.points = points;
    }

    @KafkaListener(topics = "${orders.topic}", groupId = "${orders.group}")
    public void paid(OrderPaid order, @Header(name = "ce_id", required = false) String eventId) {
        var key = OnceKey.of("order:" + order.id() + ":paid").withEventId(eventId);
        inbox.once(key, () -> points.award(order));
    }

    @Bean
    static DefaultErrorHandler errorHandler(KafkaTemplate<?, ?> kafka,
            @Value("${orders.max-interval-ms:30000}") long maxInterval) {
        var backOff = new ExponentialBackOffWithMaxRetries(7);
        backOff.setInitialInterval(1000);
        backOff.setMultiplier(2);
        backOff.setMaxInterval(maxInterval);
        var deadLetters = new DeadLetterPublishingRecoverer(kafka,
            (record, error) -> new TopicPartition(record.topic() + "-dead", -1));
        var handler = new DefaultErrorHandler(deadLetters, backOff);
        handler.addNotRetryableExceptions(RejectException.class);
        return handler;
    }
}
