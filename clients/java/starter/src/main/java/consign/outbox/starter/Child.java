package consign.outbox.starter;

import static java.nio.charset.StandardCharsets.UTF_8;

import consign.outbox.StarterSupport;
import java.io.IOException;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;

/**
 * A consign process whose lines go to the application's log.
 *
 * <p>Its standard input is a pipe. Any input starts a relay's drain. If the JVM is killed, the pipe ends, and the relay
 * exits at once.
 */
final class Child {
    static final Log LOG = LogFactory.getLog("consign.relay");
    private static final Set<String> STANDARD_FIELDS = Set.of("timestamp", "level", "target", "message");
    private static final int REPORT_LINES_MAX = 40;

    private final Setup setup;
    private final List<String> arguments;
    private final Process process;
    /** The last lines that explain the exit: the fatal error, and the output that is no log entry. */
    private final Deque<String> report = new ArrayDeque<>();

    Child(Setup setup, List<String> arguments) {
        this.setup = setup;
        this.arguments = arguments;
        var builder = setup.command(arguments).redirectErrorStream(true);
        builder.environment().put("CONSIGN_LOG_FORMAT", "json");
        try {
            process = builder.start();
        } catch (IOException error) {
            throw Setup.cannotRun(error);
        }
    }

    /** Logs the process's lines until it exits, and throws unless it has succeeded. */
    void finish() throws InterruptedException {
        try (var lines = process.inputReader(UTF_8)) {
            for (String line = lines.readLine(); line != null; line = lines.readLine()) {
                log(line);
            }
        } catch (IOException error) {
            kill(); // it would block on a full pipe
        }

        int code = process.waitFor();
        if (code != 0) {
            String reason = report.isEmpty() ? "`consign " + arguments.get(0) + "` has exited with " + code
                : setup.nameConfigIn(String.join("\n", report));
            String advice = reason.contains("store.url")
                ? "\nstore.url comes from the DataSource, and the property consign.database-url can replace it" : "";
            throw new RelayException(reason + advice, code, null);
        }
    }

    /** Lets a relay finish what it has claimed. The other commands are safe to interrupt. */
    void stop() {
        if (!arguments.contains("--worker")) {
            process.toHandle().destroy();
            return;
        }
        try {
            process.getOutputStream().write('\n');
            process.getOutputStream().flush();
        } catch (IOException hasExited) {
            LOG.debug("consign has exited before it was asked to stop");
        }
    }

    void kill() {
        process.toHandle().destroyForcibly();
    }

    private void log(String line) {
        if (!(StarterSupport.parseJson(line) instanceof Map<?, ?> entry) || !entry.containsKey("level")) {
            addToReport(line);
            LOG.info(line);
            return;
        }
        String message = String.valueOf(entry.get("message"));
        if ("consign::fatal".equals(entry.get("target"))) {
            addToReport(message);
            return;
        }

        // A value may come from a row or a server. As JSON, it cannot forge a line.
        var text = new StringBuilder(message.replaceAll("\\p{Cc}", " "));
        new TreeMap<Object, Object>(entry).forEach((name, value) -> {
            if (!STANDARD_FIELDS.contains(name)) {
                text.append(' ').append(name).append('=').append(StarterSupport.writeJson(value));
            }
        });
        switch (String.valueOf(entry.get("level"))) {
            case "ERROR" -> LOG.error(text.toString());
            case "WARN" -> LOG.warn(text.toString());
            case "INFO" -> LOG.info(text.toString());
            default -> LOG.debug(text.toString());
        }
    }

    private void addToReport(String line) {
        report.addLast(line);
        if (report.size() > REPORT_LINES_MAX) {
            report.removeFirst();
        }
    }
}
