package compare;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.MessageQueueSelector;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.selector.SelectMessageQueueByHash;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageQueue;

/**
 * A batch poller on RocketMQ's classic client: the best case of what consign's users replace.
 *
 * <p>It reads 1,000 pending rows by id, sends one batch to each queue in parallel, waits for all results, and marks
 * the rows with one UPDATE. It has no lease, checksum, retry table or metrics, and exits at the first error.
 *
 * <p>The argument is the name server. A line with a JDBC URL on stdin starts the polling, and the next line stops
 * it, which the poller confirms with a line on stdout.
 */
public final class RocketMqPollerMain {
    private static final String SELECT_PENDING =
            "SELECT id, aggregate_id, type, payload FROM outbox WHERE sent_at IS NULL ORDER BY id LIMIT 1000";
    private static final int IDLE_MILLIS = 100;
    private static final int SEND_TIMEOUT_MILLIS = 30_000;

    private final DefaultMQProducer producer = new DefaultMQProducer("poller");
    private final MessageQueueSelector selector = new SelectMessageQueueByHash();
    private final ExecutorService senders = Executors.newCachedThreadPool();
    private final List<MessageQueue> queues;

    private RocketMqPollerMain(String nameServer) throws Exception {
        producer.setNamesrvAddr(nameServer);
        producer.setSendMsgTimeout(SEND_TIMEOUT_MILLIS);
        producer.start();
        queues = producer.fetchPublishMessageQueues(SourceTable.TOPIC);
    }

    public static void main(String[] arguments) {
        // The client's threads would keep the process alive without an explicit exit.
        try {
            new RocketMqPollerMain(arguments[0]).run(new BufferedReader(new InputStreamReader(System.in, UTF_8)));
            System.exit(0);
        } catch (Exception | LinkageError error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    private void run(BufferedReader commands) throws Exception {
        for (String url = commands.readLine(); url != null; url = commands.readLine()) {
            try (Connection connection = DriverManager.getConnection(url);
                    Statement statement = connection.createStatement()) {
                while (!commands.ready()) {
                    poll(statement);
                }
            }
            commands.readLine();
            System.out.println("stopped");
        }
    }

    private void poll(Statement statement) throws Exception {
        Map<MessageQueue, List<Message>> batches = new HashMap<>();
        StringJoiner ids = new StringJoiner(",");
        try (ResultSet rows = statement.executeQuery(SELECT_PENDING)) {
            while (rows.next()) {
                String id = rows.getString(1);
                Message message = new Message(SourceTable.TOPIC, rows.getString(3), id, rows.getBytes(4));
                MessageQueue queue = selector.select(queues, message, rows.getString(2));
                batches.computeIfAbsent(queue, unused -> new ArrayList<>()).add(message);
                ids.add(id);
            }
        }
        if (batches.isEmpty()) {
            Thread.sleep(IDLE_MILLIS);
            return;
        }
        List<Future<SendResult>> results = new ArrayList<>();
        batches.forEach((queue, batch) -> results.add(senders.submit(() -> producer.send(batch, queue))));
        for (Future<SendResult> result : results) {
            if (result.get().getSendStatus() != SendStatus.SEND_OK) {
                throw new IllegalStateException("RocketMQ answered " + result.get().getSendStatus());
            }
        }
        statement.executeUpdate("UPDATE outbox SET sent_at = CURRENT_TIMESTAMP(6) WHERE id IN (" + ids + ")");
    }
}
