package compare;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.DefaultConsumer;
import com.rabbitmq.client.Envelope;
import java.io.Closeable;
import java.io.IOException;
import java.util.Map;
import java.util.concurrent.TimeoutException;
import java.util.function.Consumer;

/** A RabbitMQ quorum queue behind the default exchange. */
final class QuorumQueue implements Broker {
    private static final int PREFETCH = 2000;

    private final Connection connection;
    private final Channel channel;

    QuorumQueue(int port) throws IOException, TimeoutException {
        connection = connect(port);
        channel = connection.createChannel();
    }

    static Connection connect(int port) throws IOException, TimeoutException {
        ConnectionFactory factory = new ConnectionFactory();
        factory.setHost("127.0.0.1");
        factory.setPort(port);
        factory.setAutomaticRecoveryEnabled(false);
        return factory.newConnection();
    }

    /** Replaces the queue, so that no relay inherits the Raft log of another. */
    @Override
    public void reset() throws IOException {
        channel.queueDelete(DESTINATION);
        channel.queueDeclare(DESTINATION, true, false, false, Map.of("x-queue-type", "quorum"));
    }

    /** Lets the queue receive all messages of a topic exchange, until the next {@link #reset}. */
    void bind(String exchange) throws IOException {
        channel.exchangeDeclare(exchange, "topic", true);
        channel.queueBind(DESTINATION, exchange, "#");
    }

    @Override
    public long unread() throws IOException {
        return channel.messageCount(DESTINATION);
    }

    @Override
    public Closeable read(Consumer<byte[]> reader) throws IOException {
        Channel own = connection.createChannel();
        own.basicQos(PREFETCH);
        Subscription subscription = new Subscription(own, reader);
        own.basicConsume(DESTINATION, false, subscription);
        return subscription;
    }

    static String url(int port) {
        return "amqp://guest:guest@127.0.0.1:" + port + "/%2f";
    }

    @Override
    public String consignDestination(int port) {
        return "type = 'rabbitmq'\nurl = '" + url(port) + "'\n";
    }

    @Override
    public void close() throws IOException {
        channel.queueDelete(DESTINATION);
        connection.close();
    }

    /** Acknowledges exactly the messages that the reader saw, so that the next subscription gets all others. */
    private static final class Subscription extends DefaultConsumer implements Closeable {
        private final Consumer<byte[]> reader;
        private long unacknowledged;
        private boolean closed;

        Subscription(Channel channel, Consumer<byte[]> reader) {
            super(channel);
            this.reader = reader;
        }

        @Override
        public synchronized void handleDelivery(
                String tag, Envelope envelope, AMQP.BasicProperties properties, byte[] body) throws IOException {
            if (!closed) {
                reader.accept(body);
                unacknowledged = envelope.getDeliveryTag();
                if (unacknowledged % (PREFETCH / 4) == 0) {
                    acknowledge();
                }
            }
        }

        private void acknowledge() throws IOException {
            if (unacknowledged > 0) {
                getChannel().basicAck(unacknowledged, true);
                unacknowledged = 0;
            }
        }

        @Override
        public void close() throws IOException {
            synchronized (this) {
                closed = true;
                acknowledge();
            }
            getChannel().abort();
        }
    }
}
