package shop;

import java.io.IOException;
import org.springframework.context.annotation.Profile;
import org.springframework.kafka.annotation.KafkaHandler;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.stereotype.Component;
import shop.events.OrderPaid;
import shop.events.OrderShipped;

/** The JSON deserializer in application-kafka.properties has no default type. */
@Component
@Profile("kafka")
@KafkaListener(topics = "${TOPIC}", groupId = "${TOPIC}")
class KafkaOrders {
    @KafkaHandler
    void paid(OrderPaid order) throws IOException {
        Application.record("paid", order.orderId(), order.customer());
    }

    @KafkaHandler
    void shipped(OrderShipped order) throws IOException {
        Application.record("shipped", order.orderId(), order.customer());
    }
}
