package compare;

import io.debezium.embedded.Connect;
import io.debezium.engine.DebeziumEngine;
import io.debezium.engine.RecordChangeEvent;
import io.debezium.engine.format.ChangeEventFormat;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.Reader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeoutException;
import java.util.logging.Level;
import java.util.logging.Logger;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.header.internals.RecordHeaders;
import org.apache.kafka.connect.header.Header;
import org.apache.kafka.connect.json.JsonConverter;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.storage.Converter;
import org.apache.kafka.connect.storage.HeaderConverter;
import org.apache.kafka.connect.storage.SimpleHeaderConverter;
import org.apache.kafka.connect.storage.StringConverter;

/**
 * Debezium's process. It runs one embedded engine after another, so that the JVM stays warm between them.
 * The arguments are the kind of broker and its port. A line on stdin with the path of a properties file starts
 * an engine. The next line stops it, and a line on stdout confirms the stop.
 */
public final class DebeziumEngineMain implements DebeziumEngine.ChangeConsumer<RecordChangeEvent<SourceRecord>> {
    private final Sink sink;
    private final Converter keys;
    private final Converter values;
    /** Kafka Connect's default. */
    private final HeaderConverter headers = new SimpleHeaderConverter();
    private volatile boolean publishing;
    private volatile boolean closing;

    private DebeziumEngineMain(Sink sink, Properties settings) {
        this.sink = sink;
        keys = converter(settings.getProperty("sink.key"), true);
        values = converter(settings.getProperty("sink.value"), false);
    }

    public static void main(String[] arguments) {
        // MySQL's binary log client does not log through SLF4J.
        Logger.getLogger("").setLevel(Level.WARNING);
        int code = 1;
        try {
            Sink sink = Sink.open(Broker.Kind.valueOf(arguments[0]), Integer.parseInt(arguments[1]));
            BufferedReader commands = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
            for (String file = commands.readLine(); file != null; file = commands.readLine()) {
                Properties settings = new Properties();
                try (Reader reader = Files.newBufferedReader(Path.of(file))) {
                    settings.load(reader);
                }
                new DebeziumEngineMain(sink, settings).run(settings, commands);
                System.out.println("stopped");
            }
            code = 0;
        } catch (Exception error) {
            error.printStackTrace();
        } finally {
            System.exit(code);
        }
    }

    private void run(Properties settings, BufferedReader commands) throws Exception {
        var engine = DebeziumEngine.create(ChangeEventFormat.of(Connect.class))
                .using(settings)
                .using((success, message, error) -> {
                    if (!success && !closing) {
                        System.err.println("compare: Debezium failed: " + message);
                        Runtime.getRuntime().halt(1);
                    }
                })
                .notifying(this)
                .build();
        Thread thread = new Thread(engine);
        thread.start();
        commands.readLine();
        // Closing interrupts the engine, so the current batch must first be marked as processed.
        Wait.until("the current batch", () -> !publishing);
        closing = true;
        engine.close();
        thread.join();
    }

    @Override
    public void handleBatch(
            List<RecordChangeEvent<SourceRecord>> events,
            DebeziumEngine.RecordCommitter<RecordChangeEvent<SourceRecord>> committer)
            throws InterruptedException {
        publishing = true;
        try {
            for (RecordChangeEvent<SourceRecord> event : events) {
                sink.send(convert(event.record()));
                committer.markProcessed(event);
            }
            sink.confirm();
        } catch (IOException | ExecutionException | TimeoutException error) {
            throw new IllegalStateException("cannot publish a batch", error);
        }
        committer.markBatchFinished();
        publishing = false;
    }

    /** Turns a record into bytes as a Kafka Connect worker does. */
    private ProducerRecord<byte[], byte[]> convert(SourceRecord record) {
        String topic = record.topic();
        RecordHeaders converted = new RecordHeaders();
        for (Header header : record.headers()) {
            String name = header.key();
            converted.add(name, headers.fromConnectHeader(topic, name, header.schema(), header.value()));
        }
        byte[] key = keys.fromConnectData(topic, converted, record.keySchema(), record.key());
        byte[] value = values.fromConnectData(topic, converted, record.valueSchema(), record.value());
        return new ProducerRecord<>(topic, record.kafkaPartition(), record.timestamp(), key, value, converted);
    }

    private static Converter converter(String name, boolean isKey) {
        Converter converter = name.equals("string") ? new StringConverter() : new JsonConverter();
        converter.configure(Map.of("schemas.enable", name.equals("json-with-schema")), isKey);
        return converter;
    }
}
