package compare;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.EnumMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.atomic.AtomicLong;

/** One measurement of a {@link SpringOutbox}, in a new database. */
record SpringRun(SpringOutbox contender, Path binary, Servers servers, Database database, QuorumQueue queue) {
    static final String EXCHANGE = "compare";
    /** The clock starts after a quarter of the backlog or after this time, so that a JVM can compile its code. */
    static final int WARM_UP_SECONDS = 6;
    static final int LIMIT_SECONDS = 8;
    private static final Path FOLDER = WorkerPrograms.OUTPUT.resolve("spring");

    /** Builds the starter and the applications in a copy, so that the checkout stays clean. */
    static void build(List<SpringOutbox> contenders) throws Exception {
        Main.progress("building clients/java and the Spring applications in " + FOLDER);
        Files.createDirectories(FOLDER);
        run(FOLDER, "rm", "-rf", "java", "spring");
        run(WorkerPrograms.ROOT, "cp", "-R", "clients/java", "xtask/compare/spring", FOLDER.toString());
        run(FOLDER.resolve("java"), "mvn", "--quiet", "--batch-mode", "-DskipTests", "install");
        for (var library : contenders.stream().map(it -> it.library).distinct().toList()) {
            run(FOLDER.resolve("spring"), "mvn", "--quiet", "--batch-mode", "-P" + Options.name(library), "package");
        }
    }

    private static void run(Path folder, String... command) throws Exception {
        Servers.run(new ProcessBuilder(command).directory(folder.toFile()), "run it in " + folder + " to see why");
    }

    Map<Figure, Double> drainBacklog(int events) throws Exception {
        Path log = servers.newFolder().resolve("log");
        Process filling = start(log, contender.library.filling, "--fill=" + events);
        Wait.until("the backlog of " + Options.name(contender), () -> !filling.isAlive());
        if (filling.exitValue() != 0) {
            throw failure(log);
        }
        database.execute(database.choose("ANALYZE TABLE ", "ANALYZE ") + contender.library.table);
        queue.reset();
        queue.bind(EXCHANGE);

        Process application = start(log, contender.publishing, "--spring.main.keep-alive=true");
        AtomicLong arrived = new AtomicLong();
        Callable<Long> count = () -> {
            if (!application.isAlive()) {
                throw failure(log);
            }
            // A busy quorum queue sometimes reports too few messages.
            return arrived.accumulateAndGet(queue.unread(), Math::max);
        };
        Wait.until("the first event of " + Options.name(contender), 20, () -> count.call() > 0);
        Wait.atMost(WARM_UP_SECONDS, 20, () -> count.call() >= events / 4);
        long early = arrived.get();
        Usage start = Usage.readWorker(database.server.pid(), application.toHandle());
        // The last events wait for a poll.
        Wait.atMost(LIMIT_SECONDS, 20, () -> count.call() >= events * 0.95);
        long timed = arrived.get() - early;
        Usage used = Usage.readWorker(database.server.pid(), application.toHandle()).since(start);

        application.descendants().forEach(ProcessHandle::destroyForcibly);
        application.destroyForcibly().waitFor();
        if (timed == 0) {
            throw failure(log);
        }
        return new EnumMap<>(Map.of(
                Figure.PER_SECOND, timed / used.seconds(),
                Figure.EVENTS, (double) timed,
                Figure.SECONDS, used.seconds(),
                Figure.DATABASE_CPU_US, used.database() / timed,
                Figure.RELAY_CPU_US, (used.broker() + used.relay()) / timed));
    }

    private Process start(Path log, List<String> properties, String more) throws IOException {
        Path jar = FOLDER.resolve("spring/target/" + Options.name(contender.library) + "/shop.jar");
        String url = database.choose("jdbc:mysql://127.0.0.1:%d/%s?sslMode=DISABLED", "jdbc:postgresql://127.0.0.1:%d/%s");
        List<String> command = new ArrayList<>(List.of("java", "-XX:+UseParallelGC", "-Xmx1g",
                "-XX:-UseDynamicNumberOfCompilerThreads", "-Djava.io.tmpdir=" + log.getParent(), "-jar", jar.toString(),
                "--spring.datasource.url=" + url.formatted(database.server.port(), database.name),
                "--spring.datasource.username=" + database.choose("root", "postgres"),
                "--spring.rabbitmq.host=127.0.0.1",
                "--spring.rabbitmq.port=" + servers.get(Broker.Kind.RABBITMQ.service).port(),
                "--consign.binary=" + binary,
                "--logging.level.root=warn",
                more));
        command.addAll(properties);

        ProcessBuilder builder = new ProcessBuilder(command).redirectErrorStream(true).redirectOutput(log.toFile());
        // Any other variable could point the application at a server that is not ours.
        builder.environment().keySet().removeIf(variable -> !ConsignRelay.inherits(variable));
        return Servers.spawn(builder);
    }

    private IllegalStateException failure(Path log) throws IOException {
        return new IllegalStateException(Options.name(contender) + " failed or published nothing\n" + Files.readString(log));
    }
}
