package consign.outbox.starter;

import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Set;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.springframework.boot.Banner;
import org.springframework.boot.context.event.ApplicationStartingEvent;
import org.springframework.context.ApplicationListener;
import org.springframework.context.SmartLifecycle;

/**
 * Turns {@code java -jar app.jar consign status} into that command of consign, with the application's config. It ends
 * the JVM in the first phase, so no web server, listener, scheduler or relay starts.
 */
final class OperatorCommand implements SmartLifecycle {
    private static final String WORD = "consign";
    private static final Set<String> REFUSED = Set.of("bench", "consume", "health", "init", "relay", "reload", "run");

    /** Leaves the standard output to the command. */
    static final class Preparation implements ApplicationListener<ApplicationStartingEvent> {
        @Override
        public void onApplicationEvent(ApplicationStartingEvent event) {
            if (find(event.getArgs()) != null) {
                System.setOut(System.err);
                System.getProperties().putIfAbsent("logging.level.root", "WARN");
                event.getSpringApplication().setBannerMode(Banner.Mode.OFF);
            }
        }
    }

    private final Supplier<Application> inspection;
    private final List<String> arguments;

    OperatorCommand(Supplier<Application> inspection, String[] applicationArguments) {
        this.inspection = inspection;
        arguments = find(applicationArguments);
    }

    /** Returns the words after "consign", or null unless that is the first argument after Spring's options. */
    private static List<String> find(String[] all) {
        var words = Stream.of(all).dropWhile(word -> word.startsWith("--")).toList();
        return !words.isEmpty() && words.get(0).equals(WORD) ? words.subList(1, words.size()) : null;
    }

    /** Returns what an operator types before a command. consign uses it in its advice. */
    static String describe() {
        String program = System.getProperty("sun.java.command", "").split(" ")[0];
        return "java -jar " + (program.matches(".*\\.[jw]ar") ? program : "APPLICATION.jar") + " " + WORD;
    }

    @Override
    public void start() {
        int code = RelayException.FAILED;
        try {
            code = run();
        } catch (RelayException error) {
            System.err.println("error: " + error.getMessage());
            code = error.getExitCode();
        } catch (IOException | InterruptedException error) {
            System.err.println("error: " + Setup.cannotRun(error).getMessage());
        }
        // exit() would wait for Spring's shutdown hook, which waits for this start to end.
        Runtime.getRuntime().halt(code);
    }

    private int run() throws IOException, InterruptedException {
        if (!arguments.isEmpty() && REFUSED.contains(arguments.get(0))) {
            throw RelayException.usage(("the command `%s` does not apply to an application with the starter: start the "
                + "application to deliver events, and check them with `%s status`")
                .formatted(arguments.get(0), describe()));
        }
        var application = inspection.get();
        if (application.store() == null) {
            throw RelayException.usage("the application has no DataSource: pass the options with which it runs");
        }

        // The port stays open meanwhile, because `doctor` connects to it.
        try (var setup = Setup.create(application, true, (event, error) -> {})) {
            if (arguments.equals(List.of("config"))) {
                new PrintStream(new FileOutputStream(FileDescriptor.out), true, StandardCharsets.UTF_8)
                    .print(setup.config().text());
                return 0;
            }
            Process process = setup.command(arguments).inheritIO().start();
            Runtime.getRuntime().addShutdownHook(new Thread(process.toHandle()::destroy));
            return process.waitFor();
        }
    }

    @Override
    public boolean isAutoStartup() {
        return arguments != null;
    }

    @Override
    public int getPhase() {
        return Integer.MIN_VALUE;
    }

    /** Without a command, this keeps an explicit start of the context from calling {@link #start}. */
    @Override
    public boolean isRunning() {
        return arguments == null;
    }

    @Override
    public void stop() {}
}
