package compare;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.Writer;
import java.lang.ProcessBuilder.Redirect;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Properties;

/** Configures Debezium and controls its JVM, which is idle while no engine runs. */
final class DebeziumRelay implements Relay, AutoCloseable {
    private final Database database;
    private final Path folder;
    private final Process jvm;
    private final Writer commands;
    private final BufferedReader replies;
    private final Properties settings = new Properties();

    DebeziumRelay(Servers servers, Database database, Broker.Kind broker, String... tables) throws IOException {
        this.database = database;
        folder = servers.newFolder();
        settings.putAll(database.connector(folder, tables));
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
        // The parallel collector needs less CPU time than the default one, and the limit keeps the heap small.
        jvm = Servers.spawn(new ProcessBuilder(
                Path.of(System.getProperty("java.home"), "bin", "java").toString(),
                "-XX:+UseParallelGC",
                "-Xmx512m",
                "-XX:-UseDynamicNumberOfCompilerThreads",
                "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
                "-cp",
                System.getProperty("java.class.path"),
                DebeziumEngineMain.class.getName(),
                broker.name(),
                String.valueOf(servers.get(broker.service).port()))
                .redirectError(Redirect.INHERIT));
        commands = jvm.outputWriter(StandardCharsets.UTF_8);
        replies = jvm.inputReader(StandardCharsets.UTF_8);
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
        send(file.toString());
    }

    @Override
    public void stop() throws Exception {
        send("stop");
        Wait.until("Debezium to stop", () -> process().isAlive() && replies.ready());
        replies.readLine();
    }

    @Override
    public void forget() throws Exception {
        Files.deleteIfExists(folder.resolve("offsets"));
        Files.deleteIfExists(folder.resolve("history"));
        database.dropReplicationSlot();
    }

    @Override
    public ProcessHandle process() {
        return Relay.alive("Debezium", jvm);
    }

    private void send(String line) throws IOException {
        commands.write(line + "\n");
        commands.flush();
    }

    @Override
    public void close() {
        jvm.destroyForcibly();
    }
}
