package compare;

import java.io.IOException;
import java.lang.ProcessBuilder.Redirect;
import java.net.URISyntaxException;
import java.nio.file.Files;
import java.nio.file.Path;

/** Installs the batch poller of {@code xtask/compare/poller}, and controls its process. */
final class PollerRelay implements Relay {
    private static final Path ENVIRONMENT = Path.of(System.getenv("CONSIGN_SERVICES_PROGRAMS"), "poller");
    private static final String PYTHON = ENVIRONMENT.resolve("bin/python").toString();

    private final ProcessBuilder command;
    private Process process;

    PollerRelay(String databaseUrl, String table, int kafkaPort) throws Exception {
        install();
        String program = resource("poller.py").toString();
        command = new ProcessBuilder(PYTHON, program, databaseUrl, table, "127.0.0.1:" + kafkaPort, SourceTable.TOPIC)
                .redirectOutput(Redirect.DISCARD)
                .redirectError(Redirect.INHERIT);
        // Variables such as PGHOSTADDR could point the poller at a database that is not ours.
        command.environment().clear();
    }

    /** Creates the virtual environment, unless it already has the pinned requirements. */
    private static void install() throws Exception {
        Path requirements = resource("requirements.txt");
        Path installed = ENVIRONMENT.resolve("installed");
        if (Files.exists(installed) && Files.mismatch(installed, requirements) < 0 && Files.exists(Path.of(PYTHON))) {
            return;
        }
        Main.progress("installing the poller's Python packages in " + ENVIRONMENT);
        run("python3", "-m", "venv", "--clear", "--without-pip", ENVIRONMENT.toString());
        run("python3", "-m", "pip", "--python", PYTHON, "install", "--quiet", "-r", requirements.toString());
        Files.copy(requirements, installed);
    }

    private static void run(String... words) throws Exception {
        Servers.run(new ProcessBuilder(words), "the poller needs Python 3.11 with pip");
    }

    /** Returns one of the poller's files, which Maven copies next to the classes. */
    private static Path resource(String name) throws URISyntaxException {
        return Path.of(PollerRelay.class.getResource("/poller/" + name).toURI());
    }

    @Override
    public void start() throws IOException {
        process = Servers.spawn(command);
    }

    @Override
    public void stop() throws Exception {
        process().destroy();
        Wait.until("the poller to stop", () -> !process.isAlive());
    }

    @Override
    public ProcessHandle process() {
        return Relay.alive("the poller", process);
    }
}
