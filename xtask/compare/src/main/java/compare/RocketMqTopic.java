package compare;

import java.io.Closeable;
import java.io.IOException;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.consumer.PullStatus;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.common.message.MessageQueue;

/** The ordinary RocketMQ topic of a {@link SourceTable}, which is read over the classic protocol. */
@SuppressWarnings("deprecation") // The successor of DefaultMQPullConsumer would read ahead during a measurement.
final class RocketMqTopic implements Broker {
    /** The number of queues that an automatically created topic has. */
    private static final int QUEUES = 4;
    private static final int MESSAGES_PER_PULL = 32;

    private final DefaultMQPullConsumer consumer = new DefaultMQPullConsumer("observer");
    private final Map<MessageQueue, Long> positions = new HashMap<>();

    RocketMqTopic(int port) throws Exception {
        consumer.setNamesrvAddr(nameServer(port));
        consumer.start();
        consumer.createTopic("DefaultCluster", SourceTable.TOPIC, QUEUES, Map.of());
        Wait.until("the route of the topic", 100, () -> {
            try {
                consumer.fetchSubscribeMessageQueues(SourceTable.TOPIC).forEach(queue -> positions.put(queue, 0L));
                return true;
            } catch (MQClientException noRouteYet) {
                return false;
            }
        });
    }

    /** Returns the address of the name server. {@code port} is that of the service, and so of its proxy. */
    static String nameServer(int port) {
        return "127.0.0.1:" + (port + 1);
    }

    /** The broker adds a message to its queue only after confirming it, so this repeats until no more appear. */
    @Override
    public void reset() throws Exception {
        do {
            for (var position : positions.entrySet()) {
                position.setValue(consumer.maxOffset(position.getKey()));
            }
            Thread.sleep(200);
        } while (unread() > 0);
    }

    @Override
    public long unread() throws MQClientException {
        long unread = 0;
        for (var position : positions.entrySet()) {
            unread += consumer.maxOffset(position.getKey()) - position.getValue();
        }
        return unread;
    }

    @Override
    public Closeable read(Consumer<byte[]> reader) {
        AtomicBoolean closed = new AtomicBoolean();
        FutureTask<Void> loop = new FutureTask<>(() -> {
            while (!closed.get()) {
                for (MessageQueue queue : positions.keySet()) {
                    readToEnd(queue, reader);
                }
            }
            return null;
        });
        new Thread(loop).start();
        return () -> {
            closed.set(true);
            try {
                loop.get();
            } catch (ExecutionException | InterruptedException error) {
                throw new IOException("cannot read the topic", error);
            }
        };
    }

    /** The queues are read one after the other, so a key that is spread over several appears out of order. */
    private void readToEnd(MessageQueue queue, Consumer<byte[]> reader) throws Exception {
        while (true) {
            PullResult pulled = consumer.pull(queue, "*", positions.get(queue), MESSAGES_PER_PULL);
            if (pulled.getPullStatus() != PullStatus.FOUND) {
                return;
            }
            pulled.getMsgFoundList().forEach(message -> reader.accept(message.getBody()));
            positions.put(queue, pulled.getNextBeginOffset());
        }
    }

    @Override
    public String consignDestination(int port) {
        return "type = 'rocketmq'\nname_servers = ['" + nameServer(port) + "']\n";
    }

    @Override
    public void close() {
        consumer.shutdown();
    }
}
