package consign.outbox.starter;

import static java.nio.charset.StandardCharsets.UTF_8;

import consign.outbox.PushServer;
import java.io.IOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.BiConsumer;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** What a consign process needs to work for the application: a config, its secrets, and a port to push to. */
final class Setup implements AutoCloseable {
    private static final String CONFIG = "consign.toml";
    private static final Pattern VARIABLE = Pattern.compile("\\$\\{(\\w+)}");

    final Application application;
    private final PrivateFolder folder = new PrivateFolder();
    private final Map<String, String> files = new HashMap<>();
    /** The URLs are here, and never in a file or on a command line. */
    private final Map<String, String> variables = new HashMap<>();
    /** Null without handlers. */
    private PushServer server;
    private DerivedConfig config;
    private boolean isClosed;

    private Setup(Application application) {
        this.application = application;
    }

    static Setup create(Application application, boolean takesAllTypes, BiConsumer<String, Throwable> onFailure) {
        var setup = new Setup(application);
        try {
            setup.derive(takesAllTypes, onFailure);
            return setup;
        } catch (IOException | RuntimeException error) {
            setup.close();
            throw error instanceof RuntimeException unchecked ? unchecked : cannotRun(error);
        }
    }

    private void derive(boolean takesAllTypes, BiConsumer<String, Throwable> onFailure) throws IOException {
        var properties = application.properties();
        String binary = Binary.find(properties.binary(), folder);
        var database = Database.of(application);
        BrokerConnection broker = !properties.hasBroker() ? null : properties.kafka().topic() != null
            ? KafkaSettings.connectionOf(application) : RabbitSettings.connectionOf(application);
        String ownConfig = readOwnConfig();
        server = application.inbox() == null ? null : new PushServer(application.inbox());

        var place = new DerivedConfig.Place(database, broker, server == null ? null : server.url(), ownConfig);
        config = DerivedConfig.ask(binary, application, place, takesAllTypes);
        // The user's text comes first, so that errors have its line numbers, and its routes take precedence.
        files.put(CONFIG, ownConfig.isEmpty() ? config.text() : ownConfig + "\n" + config.text());
        VARIABLE.matcher(ownConfig).results().map(found -> found.group(1))
            .forEach(name -> variables.computeIfAbsent(name, application.environment()::getProperty));

        variables.put("DATABASE_URL", database.url);
        variables.put("CONSIGN_STARTER", "1");
        variables.put("CONSIGN_OWN_OUTBOX_ONLY", properties.takeOver() ? "" : "1");
        variables.put("CONSIGN_COMMAND", OperatorCommand.describe());
        if (broker != null) {
            variables.put("BROKER_URL", broker.url);
            files.putAll(broker.files);
        }
        if (server != null) {
            files.put("webhook.key", server.secret() + "\n");
            server.serve(config.concurrency(), config::timeoutOf, onFailure);
        }
    }

    private String readOwnConfig() {
        var file = application.properties().configFile();
        try {
            return file == null ? "" : file.getContentAsString(UTF_8);
        } catch (IOException error) {
            throw RelayException.usage("cannot read " + file.getDescription() + ": set consign.config-file to "
                + "classpath:NAME or file:PATH");
        }
    }

    DerivedConfig config() {
        return config;
    }

    PushServer server() {
        return server;
    }

    /** Writes the files each time, because a cleaner of temporary files may have removed them. */
    synchronized ProcessBuilder command(List<String> arguments) {
        if (isClosed) {
            throw RelayException.failure("the application has stopped", null);
        }
        try {
            var words = new ArrayList<>(List.of(Binary.find(application.properties().binary(), folder)));
            words.addAll(arguments);
            for (var file : files.entrySet()) {
                folder.write(file.getKey(), file.getValue());
            }

            var builder = new ProcessBuilder(words);
            builder.environment().putAll(variables);
            builder.environment().put("CONSIGN_CONFIG", folder.path().resolve(CONFIG).toString());
            // Only the application may report to systemd.
            builder.environment().remove("NOTIFY_SOCKET");
            return builder;
        } catch (IOException error) {
            throw cannotRun(error);
        }
    }

    /** Replaces the path of the temporary config, which is gone when the user reads an error. */
    String nameConfigIn(String error) {
        var own = application.properties().configFile();
        String name = own != null ? own.getFilename() + " with the derived sections" : "the derived config";
        return error.replaceAll("\\S*" + PrivateFolder.PREFIX + "\\d+.consign\\.toml", Matcher.quoteReplacement(name));
    }

    static RelayException cannotRun(Exception error) {
        return RelayException.failure("cannot run the consign binary (" + error + "): check the property "
            + "consign.binary, and that java.io.tmpdir is writable and may hold programs", error);
    }

    @Override
    public synchronized void close() {
        isClosed = true;
        if (server != null) {
            server.close();
        }
        folder.close();
    }
}
