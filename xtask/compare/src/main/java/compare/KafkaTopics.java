package compare;

import java.io.Closeable;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** Kafka topics, which are read without a consumer group. */
final class KafkaTopics implements Broker {
    private static final int PARTITIONS = 12;
    private static final Map<String, String> DELETE_AT_ONCE = Map.of("file.delete.delay.ms", "0");

    private final Admin admin;
    private final List<String> names;
    private final int partitionsPerTopic;
    private final List<TopicPartition> partitions = new ArrayList<>();
    private final KafkaConsumer<byte[], byte[]> consumer;

    KafkaTopics(int port, List<String> names) throws ExecutionException, InterruptedException {
        this(port, names, PARTITIONS);
    }

    KafkaTopics(int port, List<String> names, int partitionsPerTopic) throws ExecutionException, InterruptedException {
        this.names = names;
        this.partitionsPerTopic = partitionsPerTopic;
        admin = Admin.create(Map.<String, Object>of("bootstrap.servers", "127.0.0.1:" + port));
        var existing = admin.listTopics().names().get();
        var missing = names.stream().filter(name -> !existing.contains(name));
        var topics = missing.map(name -> new NewTopic(name, partitionsPerTopic, (short) 1).configs(DELETE_AT_ONCE));
        admin.createTopics(topics.toList()).all().get();
        for (String name : names) {
            for (int partition = 0; partition < partitionsPerTopic; partition++) {
                partitions.add(new TopicPartition(name, partition));
            }
        }
        // A fetch that waits for records delays the next request on its connection, such as that of unread().
        consumer = new KafkaConsumer<>(
                Map.of("bootstrap.servers", "127.0.0.1:" + port, "fetch.max.wait.ms", "20"),
                new ByteArrayDeserializer(),
                new ByteArrayDeserializer());
        consumer.assign(partitions);
    }

    /** Also deletes the records, because the backlogs of a comparison would fill many gigabytes. */
    @Override
    public void reset() throws ExecutionException, InterruptedException {
        Map<TopicPartition, RecordsToDelete> read = new HashMap<>();
        consumer.endOffsets(partitions).forEach((partition, end) -> {
            consumer.seek(partition, end);
            read.put(partition, RecordsToDelete.beforeOffset(end));
        });
        admin.deleteRecords(read).all().get();
    }

    @Override
    public long unread() {
        return consumer.endOffsets(partitions).entrySet().stream()
                .mapToLong(end -> end.getValue() - consumer.position(end.getKey()))
                .sum();
    }

    Iterable<ConsumerRecord<byte[], byte[]>> poll() {
        return consumer.poll(Duration.ofMillis(20));
    }

    @Override
    public Closeable read(Consumer<byte[]> reader) {
        AtomicBoolean closed = new AtomicBoolean();
        Runnable loop = () -> {
            while (!closed.get()) {
                poll().forEach(record -> reader.accept(record.value()));
            }
        };
        CompletableFuture<Void> done = CompletableFuture.runAsync(loop, task -> new Thread(task).start());
        return () -> {
            closed.set(true);
            done.join();
        };
    }

    static String url(int port) {
        return "kafka://127.0.0.1:" + port;
    }

    @Override
    public String consignDestination(int port) {
        String topic = "{ name = '%s', partitions = " + partitionsPerTopic + ", replicas = 1 }";
        String topics = String.join(", ", names.stream().map(topic::formatted).toList());
        return "type = 'kafka'\nurl = '" + url(port) + "'\ntopic = [" + topics + "]\n";
    }

    @Override
    public void close() {
        consumer.close();
        admin.close();
    }
}
