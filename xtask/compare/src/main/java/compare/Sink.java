package compare;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Channel;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeoutException;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Publishes as the sinks of Debezium Server do: it sends a whole batch, and then waits for the broker once. */
interface Sink {
    void send(ProducerRecord<byte[], byte[]> record) throws IOException;

    /** Returns when the broker has confirmed all records. */
    void confirm() throws IOException, InterruptedException, ExecutionException, TimeoutException;

    static Sink open(Broker.Kind broker, int port) throws IOException, TimeoutException {
        return switch (broker) {
            case RABBITMQ -> new RabbitMq(port);
            case KAFKA -> new Kafka(port);
            case ROCKETMQ, PUSH -> throw new IllegalArgumentException("Debezium is not compared on " + broker);
        };
    }

    /** Persistent messages with publisher confirms. Unlike consign, it does not ask for unroutable messages. */
    final class RabbitMq implements Sink {
        private final Channel channel;

        RabbitMq(int port) throws IOException, TimeoutException {
            channel = QuorumQueue.connect(port).createChannel();
            channel.confirmSelect();
        }

        @Override
        public void send(ProducerRecord<byte[], byte[]> record) throws IOException {
            Map<String, Object> headers = new HashMap<>();
            record.headers().forEach(it -> headers.put(it.key(), new String(it.value(), StandardCharsets.UTF_8)));
            var properties = new AMQP.BasicProperties.Builder().deliveryMode(2).headers(headers).build();
            channel.basicPublish("", record.topic(), properties, record.value());
        }

        @Override
        public void confirm() throws IOException, InterruptedException, TimeoutException {
            channel.waitForConfirmsOrDie(Wait.LIMIT_SECONDS * 1000L);
        }
    }

    /** An idempotent producer with acks=all, like consign's. */
    final class Kafka implements Sink {
        private final KafkaProducer<byte[], byte[]> producer;
        private final List<Future<?>> sent = new ArrayList<>();

        Kafka(int port) {
            Map<String, Object> settings =
                    Map.of("bootstrap.servers", "127.0.0.1:" + port, "acks", "all", "batch.size", "65536");
            producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
        }

        @Override
        public void send(ProducerRecord<byte[], byte[]> record) {
            sent.add(producer.send(record));
        }

        @Override
        public void confirm() throws InterruptedException, ExecutionException {
            // Without the flush, the end of every batch would wait for linger.ms.
            producer.flush();
            for (Future<?> result : sent) {
                result.get();
            }
            sent.clear();
        }
    }
}
