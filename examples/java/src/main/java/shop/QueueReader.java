package shop;

import com.rabbitmq.client.Channel;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.Delivery;
import consign.outbox.Inbox;
import java.io.IOException;
import java.net.URISyntaxException;
import java.util.concurrent.locks.LockSupport;

/** Reads the queue itself. RabbitMQ's client reconnects after it loses the broker. */
record QueueReader(Inbox inbox, Channel channel) {
    static void start(Inbox inbox) throws Exception {
        var factory = new ConnectionFactory();
        try {
            factory.setUri(System.getenv("AMQP_URL"));
        } catch (URISyntaxException | IllegalArgumentException quotesThePassword) {
            throw new IllegalArgumentException("AMQP_URL must be an amqp:// URL with a percent-encoded password");
        }
        factory.setHandshakeTimeout(60_000);
        var channel = factory.newConnection().createChannel();
        var reader = new QueueReader(inbox, channel);
        channel.basicQos(10);
        String queue = System.getenv().getOrDefault("QUEUE", "shop-points");
        channel.basicConsume(queue, false, (tag, delivery) -> reader.settle(delivery), tag -> System.exit(1));
    }

    private void settle(Delivery delivery) throws IOException {
        var message = delivery.getProperties();
        long tag = delivery.getEnvelope().getDeliveryTag();
        while (true) {
            var result = inbox.handle(message.getMessageId(), message.getType(), delivery.getBody());
            switch (result.action()) {
                case ACK -> {
                    channel.basicAck(tag, false);
                    return;
                }
                case REJECT -> {
                    channel.basicReject(tag, false);
                    return;
                }
                case RETRY -> LockSupport.parkNanos(result.retryAfter().toNanos());
            }
        }
    }
}
