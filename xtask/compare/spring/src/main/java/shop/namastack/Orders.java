package shop.namastack;

import io.namastack.outbox.Outbox;
import io.namastack.outbox.handler.OutboxRecordMetadata;
import io.namastack.outbox.handler.OutboxTypedHandler;
import org.springframework.amqp.rabbit.core.RabbitTemplate;
import org.springframework.amqp.support.converter.JacksonJsonMessageConverter;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.stereotype.Component;
import shop.Application;

@Configuration
@EnableScheduling
public class Orders {
    public record OrderPaid(int number, String pad) {}

    /** Like the library's own handler for RabbitMQ in this version, it waits for no confirmation. */
    @Component
    public static class Publisher implements OutboxTypedHandler<OrderPaid> {
        private final RabbitTemplate rabbit;

        Publisher(RabbitTemplate rabbit) {
            this.rabbit = rabbit;
        }

        @Override
        public void handle(OrderPaid event, OutboxRecordMetadata metadata) {
            rabbit.convertAndSend(Application.EXCHANGE, "OrderPaid", event);
        }
    }

    @Bean
    static JacksonJsonMessageConverter converter() {
        return new JacksonJsonMessageConverter();
    }

    @Bean
    Application.Producer producer(Outbox outbox) {
        return (key, number, pad) -> outbox.schedule(new OrderPaid(number, pad), key);
    }
}
