package compare;

import java.io.IOException;
import java.lang.ProcessBuilder.Redirect;

/** Creates River's tables, and controls the process of its client. */
final class RiverRelay implements Relay {
    static final String TABLE = "river_job";
    /** Takes the payload. */
    static final String INSERT_ONE = "INSERT INTO " + TABLE + " (kind, max_attempts, args) VALUES ('OrderPaid', 25, ?)";
    /** River's client sends this with an inserted job. Without it, the workers would poll once a second. */
    static final String NOTIFY = "SELECT pg_notify('public.river_insert', '{\"queue\": \"default\"}')";

    private final ProcessBuilder command;
    private Process process;

    RiverRelay(String databaseUrl, String handlerUrl, int requests) throws Exception {
        String database = "-database=" + databaseUrl;
        Servers.run(GoPrograms.command("river", database, "-migrate"), "its error is above");
        command = GoPrograms.command("river", database, "-push-to=" + handlerUrl, "-requests=" + requests)
                .redirectOutput(Redirect.DISCARD);
    }

    /** Like {@link SourceTable#insert}. A job has no key. */
    static String insert(String number) {
        return "INSERT INTO %s (id, kind, max_attempts, args) SELECT %s + 1, 'OrderPaid', 25, CAST(%s AS JSONB)"
                .formatted(TABLE, number, Events.payloadExpression(number));
    }

    @Override
    public void start() throws IOException {
        process = Servers.spawn(command);
    }

    @Override
    public void stop() throws Exception {
        process().destroy();
        Wait.until("River to stop", () -> !process.isAlive());
    }

    @Override
    public ProcessHandle process() {
        return Relay.alive("River", process);
    }
}
