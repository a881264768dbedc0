package compare;

import java.io.IOException;
import java.lang.ProcessBuilder.Redirect;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;

/** Configures consign and controls its process. */
final class ConsignRelay implements Relay {
    /** Variables with this prefix reach consign, so that its limits can be varied without a change here. */
    private static final String TUNING = "CONSIGN__RELAY__";
    /** This variable reaches consign too. {@link Options} allows it only for the ordinary load on PostgreSQL. */
    static final String SCHEMA_VARIABLE = "CONSIGN__STORE__SCHEMA";
    /** Null unless the variable is set. */
    static final String SCHEMA = System.getenv(SCHEMA_VARIABLE);

    /** Replaces the fixed port in the config of {@code consign init}, which may be in use. */
    private static final String DASHBOARD = "CONSIGN__DASHBOARD__LISTEN";
    private static final String ANY_PORT = "127.0.0.1:0";
    /** The number of concurrent pushes of a consumer that does not set {@code concurrency}. */
    static final int DEFAULT_REQUESTS = 8;

    private final Path binary;
    private final Path folder;
    private final Map<String, String> variables;
    private String subcommand = "relay";
    private Process process;

    private ConsignRelay(Path binary, Path folder, Map<String, String> variables) {
        this.binary = binary;
        this.folder = folder;
        this.variables = variables;
    }

    /** Writes a config, and creates consign's tables. {@code sections} starts with the keys of the destination. */
    ConsignRelay(Path binary, Servers servers, String storeUrl, String sections) throws Exception {
        this(binary, servers.newFolder(), Map.of());
        Files.writeString(folder.resolve("consign.toml"), """
                [store]
                url = '%s'
                [relay]
                mode = 'exclusive'
                [[route]]
                event_type = '*'
                destination = 'broker'
                key = 'outbox.event.{aggregate_type}'
                [destination.broker]
                %s""".formatted(storeUrl, sections));
        run("migrate");
    }

    /** Lets {@code consign init} write the config for a {@link SourceTable}, and creates consign's tables. */
    static ConsignRelay forSourceTable(
            Path binary, Servers servers, String storeUrl, String brokerOption, boolean isOrdered) throws Exception {
        ConsignRelay relay = new ConsignRelay(binary, servers.newFolder(), Map.of());
        relay.run("init", "--database", storeUrl, brokerOption,
                "--table", SourceTable.NAME, "--topic", SourceTable.TOPIC, "--id-prefix", "orders-", "--yes");
        if (isOrdered) {
            Path config = relay.folder.resolve("consign.toml");
            Files.writeString(config, "[relay]\nmode = 'ordered'\n", StandardOpenOption.APPEND);
        }
        relay.run("migrate");
        return relay;
    }

    /** Lets {@code consign init} write the config for a {@link NewTable}, and creates that table. */
    static ConsignRelay forNewTable(
            Path binary, Servers servers, String storeUrl, String brokerUrl, String nameOption, boolean isForPoller)
            throws Exception {
        ConsignRelay relay = new ConsignRelay(binary, servers.newFolder(), Map.of()).withUrls(storeUrl, brokerUrl);
        relay.run("init", "--database", "${STORE_URL}", "--broker", "${BROKER_URL}", nameOption, "--yes");
        if (isForPoller) {
            // The poller reads through the index of exclusive mode.
            Path config = relay.folder.resolve("consign.toml");
            Files.writeString(config, "[relay]\nmode = 'exclusive'\n", StandardOpenOption.APPEND);
        }
        relay.run("migrate");
        return relay;
    }

    /** The same for pushes. */
    static ConsignRelay forPush(Path binary, Servers servers, String storeUrl, String handlerUrl, Contender contender)
            throws Exception {
        ConsignRelay relay = new ConsignRelay(binary, servers.newFolder(), Map.of(DASHBOARD, ANY_PORT));
        List<String> init = new ArrayList<>(List.of("init", "--database", storeUrl, "--push-to", handlerUrl, "--yes"));
        if (contender.mode == Options.Mode.NEW_UNORDERED) {
            init.add("--ordered=no");
        }
        relay.run(init.toArray(String[]::new));
        if (contender.requests != DEFAULT_REQUESTS) {
            // The consumer is the config's last section.
            Path config = relay.folder.resolve("consign.toml");
            Files.writeString(config, "concurrency = " + contender.requests + "\n", StandardOpenOption.APPEND);
        }
        relay.run("migrate");
        return relay.withAllRoles();
    }

    /** Selects {@code consign run}, the command that {@code init} recommends. Returns this relay. */
    ConsignRelay withAllRoles() {
        subcommand = "run";
        return this;
    }

    /** Returns whether consign inherits this environment variable. */
    static boolean inherits(String variable) {
        return variable.startsWith(TUNING) || variable.equals(SCHEMA_VARIABLE);
    }

    /** Returns a relay with the same config of {@link #forNewTable}, which connects to these addresses. */
    ConsignRelay withUrls(String storeUrl, String brokerUrl) {
        return new ConsignRelay(binary, folder,
                Map.of("STORE_URL", storeUrl, "BROKER_URL", brokerUrl, DASHBOARD, ANY_PORT));
    }

    /** Returns the sections for an append-only table, whose failed events go to a table of their own. */
    static String appendOnly(String table) {
        return "[[outbox]]\nname = '%1$s'\ntable = '%1$s_retry'\n[outbox.append_only]\ntable = '%1$s'\n"
                .formatted(table);
    }

    /** Returns the section that selects Debezium's wire format. */
    static String preset(String keyConverter, String valueConverter) {
        return "[destination.broker.debezium]\nkey_converter = '%s'\nvalue_converter = '%s'\n"
                .formatted(keyConverter, valueConverter);
    }

    /** Allows consign to publish the rows that the append-only table holds at its first start. */
    void adopt() throws Exception {
        run("adopt", "--existing-rows", "publish");
    }

    private void run(String... arguments) throws Exception {
        Path log = folder.resolve("log");
        Process command = Servers.spawn(command(arguments).redirectError(log.toFile()));
        Wait.until("`consign " + arguments[0] + "`", () -> !command.isAlive());
        if (command.exitValue() != 0) {
            throw new IllegalStateException("`consign " + arguments[0] + "` failed:\n" + Files.readString(log));
        }
    }

    private ProcessBuilder command(String... arguments) {
        List<String> command = new ArrayList<>(List.of(arguments));
        command.add(0, binary.toString());
        ProcessBuilder builder = new ProcessBuilder(command).directory(folder.toFile());
        // Any other variable could point consign at a database that is not ours.
        builder.environment().keySet().removeIf(name -> !inherits(name));
        builder.environment().putAll(variables);
        builder.environment().put("CONSIGN_LOG", "warn");
        return builder.redirectOutput(Redirect.DISCARD);
    }

    @Override
    public void start() throws IOException {
        process = Servers.spawn(command(subcommand).redirectError(Redirect.INHERIT));
    }

    @Override
    public void stop() throws Exception {
        process().destroy();
        Wait.until("consign to stop", () -> !process.isAlive());
    }

    @Override
    public ProcessHandle process() {
        return Relay.alive("consign", process);
    }
}
