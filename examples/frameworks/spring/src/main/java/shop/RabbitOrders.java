package shop;

import java.io.IOException;
import org.springframework.amqp.rabbit.annotation.Queue;
import org.springframework.amqp.rabbit.annotation.RabbitHandler;
import org.springframework.amqp.rabbit.annotation.RabbitListener;
import org.springframework.amqp.support.converter.JacksonJsonMessageConverter;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Profile;
import org.springframework.stereotype.Component;
import shop.events.OrderPaid;
import shop.events.OrderShipped;

/** With several handlers, Spring AMQP cannot infer the class from a parameter. */
@Component
@Profile("rabbit")
@RabbitListener(queuesToDeclare = @Queue("${QUEUE}"))
class RabbitOrders {
    @Bean
    static JacksonJsonMessageConverter converter() {
        return new JacksonJsonMessageConverter("shop.events");
    }

    @RabbitHandler
    void paid(OrderPaid order) throws IOException {
        Application.record("paid", order.orderId(), order.customer());
    }

    @RabbitHandler
    void shipped(OrderShipped order) throws IOException {
        Application.record("shipped", order.orderId(), order.customer());
    }
}
