package shop;

import consign.outbox.Inbox;
import consign.outbox.OnceKey;
import org.springframework.amqp.core.Queue;
import org.springframework.amqp.core.QueueBuilder;
import org.springframework.amqp.rabbit.annotation.RabbitListener;
import org.springframework.amqp.support.AmqpHeaders;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Profile;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.stereotype.Component;
import org.springframework.transaction.annotation.Transactional;

/** The backoff is in application-rabbit.properties. */
@Component
@Profile("rabbit")
public class RabbitOrders {
    private final Inbox inbox;
    private final Points points;

    RabbitOrders(Inbox inbox, Points points) {
        this.inbox = inbox;
        this.points = points;
    }

    @RabbitListener(queues = "${orders.queue}")
    @Transactional
    public void paid(OrderPaid order, @Header(name = AmqpHeaders.MESSAGE_ID, required = false) String eventId) {
        var key = OnceKey.of("order:" + order.id() + ":paid").withEventId(eventId);
        inbox.once(key, () -> points.award(order));
    }

    @Bean
    static Queue orders(@Value("${orders.queue}") String name) {
        return QueueBuilder.durable(name).deadLetterExchange("").deadLetterRoutingKey(name + "-dead").build();
    }

    @Bean
    static Queue deadOrders(@Value("${orders.queue}") String name) {
        return QueueBuilder.durable(name + "-dead").build();
    }
}
