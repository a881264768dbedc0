package compare;

import java.io.IOException;
import java.io.Writer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Properties;

/** Configures Debezium and controls its JVM, which is idle while no engine runs. */
final class DebeziumRelay implements Relay, AutoCloseable {
    /** The files in which Debezium keeps its position. Only MySQL has a history. */
    private static final List<String> POSITION_FILES = List.of("offsets", "history");

    private final Path folder;
    private final Jvm jvm;
    private final Properties settings = new Properties();
    private Database database;

    DebeziumRelay(Servers servers, Broker.Kind broker) throws IOException {
        folder = servers.newFolder();
        settings.putAll(Map.of(
                "name", "outbox",
                "topic.prefix", "shop",
                "database.hostname", "127.0.0.1",
                "offset.storage.file.filename", folder.resolve("offsets").toString(),
                "snapshot.mode", "no_data",
                "include.schema.changes", "false",
                "tombstones.on.delete", "false",
                "transforms", "outbox",
                "transforms.outbox.type", "io.debezium.transforms.outbox.EventRouter"));
        String port = String.valueOf(servers.get(broker.service).port());
        jvm = new Jvm("Debezium", DebeziumEngineMain.class, broker.name(), port);
    }

    /** Selects the database and the tables for the following calls. */
    void capture(Database source, String... tables) {
        database = source;
        settings.putAll(source.connector(folder, tables));
    }

    /** Saves the position of the stopped engine, so that {@link #restorePosition} can return to it. */
    void savePosition() throws Exception {
        for (String file : POSITION_FILES) {
            replace(saved(file), folder.resolve(file));
        }
        database.saveReplicationSlot();
        dropPosition();
    }

    void restorePosition() throws Exception {
        for (String file : POSITION_FILES) {
            replace(folder.resolve(file), saved(file));
        }
        database.restoreReplicationSlot();
    }

    /** Discards the position of the stopped engine, but not the saved one. */
    void dropPosition() throws Exception {
        for (String file : POSITION_FILES) {
            Files.deleteIfExists(folder.resolve(file));
        }
        database.dropReplicationSlot();
    }

    private Path saved(String file) {
        return folder.resolve(database.name + "." + file);
    }

    private static void replace(Path target, Path source) throws IOException {
        Files.deleteIfExists(target);
        if (Files.exists(source)) {
            Files.copy(source, target);
        }
    }

    /** Changes a setting for the following starts. {@code null} restores Debezium's default. */
    void set(String key, Object value) {
        settings.compute(key, (unused, old) -> value == null ? null : value.toString());
    }

    /** Selects Kafka Connect's converters, each "string", "json" or "json-with-schema". */
    void setConverters(String key, String value) {
        set("sink.key", key);
        set("sink.value", value);
    }

    @Override
    public void start() throws IOException {
        Path file = folder.resolve("engine.properties");
        try (Writer writer = Files.newBufferedWriter(file)) {
            settings.store(writer, null);
        }
        jvm.send(file.toString());
    }

    @Override
    public void stop() throws Exception {
        jvm.stop();
    }

    @Override
    public void forget() throws Exception {
        dropPosition();
        database.dropReplication();
    }

    @Override
    public ProcessHandle process() {
        return jvm.process();
    }

    @Override
    public void close() {
        jvm.kill();
    }
}
