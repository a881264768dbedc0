package compare;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.lang.ProcessBuilder.Redirect;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.stream.Stream;

/**
 * The servers of one comparison. xtask starts them empty, and deletes them when this process exits, so no
 * replication slot or binary log is left behind.
 */
final class Servers {
    record Server(long pid, int port, String version) {}

    private static final List<String> ALL = List.of("mysql", "postgres", "rabbitmq4", "kafka", "rocketmq");
    private static final Path FOLDER = Path.of(System.getenv("CONSIGN_SERVICES_DIR"), "relays");
    private static volatile boolean stopping;

    private final Map<String, Server> running = new LinkedHashMap<>();

    private Servers() {}

    static Servers start(Options options) throws Exception {
        List<String> names = new ArrayList<>();
        options.databases().forEach(database -> names.add(Options.name(database)));
        options.brokers().stream().map(broker -> broker.service).filter(Objects::nonNull).forEach(names::add);
        return start(names, options.isOrdinary() && options.databases().contains(Database.Kind.POSTGRES));
    }

    static Servers start(List<String> names, boolean countsPostgresStatements) throws Exception {
        Runtime.getRuntime().addShutdownHook(new Thread(Servers::stop));
        // A comparison that was killed with SIGKILL has left its servers running.
        remove();
        Files.createDirectories(FOLDER);
        System.setProperty(Jvm.ROCKETMQ_LOGS, FOLDER.toString());
        xtask(List.of("up"), names);
        if (countsPostgresStatements) {
            restartPostgresWith(Activity.POSTGRES_EXTENSION);
        }
        Servers servers = new Servers();
        for (JsonNode row : new ObjectMapper().readTree(xtask(List.of("status", "--json"), names))) {
            Server server = new Server(row.get("pid").asLong(), row.get("port").asInt(), row.get("version").asText());
            servers.running.put(row.get("name").asText(), server);
        }
        return servers;
    }

    /** ALTER SYSTEM would have no effect, because xtask clears its file at each start. */
    private static void restartPostgresWith(String library) throws IOException, InterruptedException {
        Path config = FOLDER.resolveSibling("run/postgres/data/postgresql.conf");
        Files.writeString(config, "shared_preload_libraries = '" + library + "'\n", StandardOpenOption.APPEND);
        xtask(List.of("down"), List.of("postgres"));
        xtask(List.of("up"), List.of("postgres"));
    }

    Server get(String service) {
        return running.get(service);
    }

    /** Returns a new folder for the files of a relay. */
    Path newFolder() throws IOException {
        return Files.createTempDirectory(FOLDER, "relay");
    }

    /** Returns true after Ctrl-C, when errors are only a result of the clean-up. */
    static boolean isStopping() {
        return stopping;
    }

    /** Starts a child process, unless the clean-up has begun and would miss it. */
    static synchronized Process spawn(ProcessBuilder builder) throws IOException {
        if (stopping) {
            throw new IllegalStateException("interrupted");
        }
        return builder.start();
    }

    /** Runs a command to its end. If the command fails, the error ends with {@code advice}. */
    static void run(ProcessBuilder builder, String advice) throws Exception {
        Process step = spawn(builder.redirectOutput(Redirect.DISCARD).redirectError(Redirect.INHERIT));
        String line = "`" + String.join(" ", builder.command()) + "`";
        Wait.until(line, () -> !step.isAlive());
        if (step.exitValue() != 0) {
            throw new IllegalStateException(line + " failed; " + advice);
        }
    }

    private static void stop() {
        synchronized (Servers.class) {
            stopping = true;
        }
        ProcessHandle.current().descendants().forEach(ProcessHandle::destroyForcibly);
        try {
            remove();
        } catch (IOException | InterruptedException | IllegalStateException error) {
            System.err.println("compare: cannot remove the servers (" + error + "); run `cargo xtask services down`");
        }
    }

    private static void remove() throws IOException, InterruptedException {
        if (Files.exists(FOLDER)) {
            xtask(List.of("kill"), ALL);
            xtask(List.of("wipe"), ALL);
            try (Stream<Path> files = Files.walk(FOLDER)) {
                for (Path file : files.sorted(Comparator.reverseOrder()).toList()) {
                    Files.delete(file);
                }
            }
        }
    }

    private static byte[] xtask(List<String> action, List<String> names) throws IOException, InterruptedException {
        List<String> command = new ArrayList<>(List.of(System.getProperty("compare.xtask"), "services"));
        command.addAll(action);
        command.addAll(names);
        Process process = new ProcessBuilder(command).redirectError(Redirect.INHERIT).start();
        byte[] output = process.getInputStream().readAllBytes();
        if (process.waitFor() != 0) {
            throw new IllegalStateException("`xtask services " + action.get(0) + "` failed; its error is above");
        }
        return output;
    }
}
