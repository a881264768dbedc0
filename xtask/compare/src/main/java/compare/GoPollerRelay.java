package compare;

import java.io.IOException;
import java.lang.ProcessBuilder.Redirect;
import java.net.URISyntaxException;
import java.util.List;

/** Controls the process of the poller for the {@link Ordinary} load, which delivers to RabbitMQ or to the handler. */
final class GoPollerRelay implements Relay {
    private final ProcessBuilder command;
    private Process process;

    GoPollerRelay(String databaseUrl, String... destinationOptions) throws URISyntaxException {
        command = GoPrograms.command("poller", "-database=" + databaseUrl).redirectOutput(Redirect.DISCARD);
        command.command().addAll(List.of(destinationOptions));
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
