package compare;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.Writer;
import java.lang.ProcessBuilder.Redirect;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;

/** The process of a contender in Java. It stays warm between the rounds, and takes commands as lines on stdin. */
final class Jvm {
    /** The property that names the folder for the log of RocketMQ's client, by default in the home folder. */
    static final String ROCKETMQ_LOGS = "rocketmq.log.root";

    private final String name;
    private final Process process;
    private final Writer commands;
    private final BufferedReader replies;

    Jvm(String name, Class<?> main, String... arguments) throws IOException {
        this.name = name;
        // The parallel collector needs less CPU time than the default one, and the limit keeps the heap small.
        List<String> command = new ArrayList<>(List.of(
                Path.of(System.getProperty("java.home"), "bin", "java").toString(),
                "-XX:+UseParallelGC",
                "-Xmx512m",
                "-XX:-UseDynamicNumberOfCompilerThreads",
                "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
                "-D" + ROCKETMQ_LOGS + "=" + System.getProperty(ROCKETMQ_LOGS),
                "-cp",
                System.getProperty("java.class.path"),
                main.getName()));
        command.addAll(List.of(arguments));
        process = Servers.spawn(new ProcessBuilder(command).redirectError(Redirect.INHERIT));
        commands = process.outputWriter(StandardCharsets.UTF_8);
        replies = process.inputReader(StandardCharsets.UTF_8);
    }

    void send(String line) throws IOException {
        commands.write(line + "\n");
        commands.flush();
    }

    /** Stops the publishing, but not the process. */
    void stop() throws Exception {
        send("stop");
        Wait.until(name + " to stop", () -> process().isAlive() && replies.ready());
        replies.readLine();
    }

    ProcessHandle process() {
        return Relay.alive(name, process);
    }

    void kill() {
        process.destroyForcibly();
    }
}
