package compare;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.EnumMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;

/** One measurement of a {@link Worker}, in a new database. Each job's effect is a row in the table {@code effect}. */
final class WorkerRun {
    static final int UNTIL_IDLE_RUNS = 3;
    static final int EMITTED_EVENTS = 1000;
    static final int EMIT_PAIRS = 9;
    /** psycopg prepares a statement after five runs, and Node's compiler needs some too. */
    private static final int EMIT_WARM_UP_PAIRS = 6;
    private static final int STALL_SECONDS = 60;
    private static final int POLL_MILLIS = 10;

    private final WorkerOptions options;
    private final Worker worker;
    private final String name;
    private final Database database;
    private final String url;
    private final Path folder;
    private Process process;

    /** The worker connects to {@code port}, which may be that of a proxy. */
    WorkerRun(WorkerOptions options, Worker worker, Database database, int port, Path folder) throws Exception {
        this.options = options;
        this.worker = worker;
        this.database = database;
        this.folder = folder;
        name = Options.name(worker);
        url = database.consignUrl(port);

        Files.createSymbolicLink(folder.resolve("consign"), options.binary());
        database.execute("CREATE TABLE effect (position BIGSERIAL, n TEXT NOT NULL)");
        runToEnd(name + "_worker", "migrate");
    }

    Map<Figure, Double> drainBacklog() throws Exception {
        int events = options.events(worker.language);
        addJobs(0, events);
        // Otherwise the plans would depend on when autovacuum comes.
        database.execute("ANALYZE " + worker.queue.table);
        start(name + "_worker");

        // The clock starts when a twentieth has been handled, which excludes the start of the worker.
        long early = awaitEffects(events / 20);
        Usage start = Usage.readWorker(database.server.pid(), process.toHandle());
        if (early >= events) {
            throw new IllegalStateException(name + " drained the backlog before the clock started; raise --events");
        }
        awaitEffects(events);
        Usage used = Usage.readWorker(database.server.pid(), process.toHandle()).since(start);

        Wait.atMost(STALL_SECONDS, 50, () -> countUnfinished() == 0);
        process.destroy();
        Wait.until(name + " to stop", () -> !process.isAlive());
        verify(events);

        long timed = events - early;
        return new EnumMap<>(Map.of(
                Figure.PER_SECOND, timed / used.seconds(),
                Figure.EVENTS, (double) events,
                Figure.SECONDS, used.seconds(),
                Figure.CPU_US, used.total() / timed,
                Figure.DATABASE_CPU_US, used.database() / timed,
                Figure.WORKER_CPU_US, used.broker() / timed,
                Figure.CONSIGN_CPU_US, used.relay() / timed,
                Figure.OTHERS_PERCENT, used.othersPercent()));
    }

    Map<Figure, Double> runUntilIdle() throws Exception {
        List<Double> millis = new ArrayList<>();
        for (int run = 0; run <= UNTIL_IDLE_RUNS; run++) {
            addJobs(run, run + 1);
            long start = System.nanoTime();
            runToEnd(name + "_worker", "--until-idle");
            millis.add((System.nanoTime() - start) / 1e6);
            verify(run + 1);
        }

        // The first run in a new database only warms up.
        return new EnumMap<>(Map.of(Figure.MILLISECONDS, Report.median(millis.stream().skip(1).toList())));
    }

    Map<Figure, Double> emitMany() throws Exception {
        int pairs = EMIT_WARM_UP_PAIRS + EMIT_PAIRS;
        String payload = Events.payload(0, options.payloadBytes());
        runToEnd("emit_many", name, String.valueOf(pairs), String.valueOf(EMITTED_EVENTS), payload);
        long written = countUnfinished();
        if (written != 2L * pairs * EMITTED_EVENTS) {
            throw failure("wrote %d events instead of %d".formatted(written, 2 * pairs * EMITTED_EVENTS));
        }

        List<String[]> lines = Files.readAllLines(folder.resolve("output")).stream()
                .skip(EMIT_WARM_UP_PAIRS)
                .map(line -> line.split(" "))
                .toList();
        double emit = Report.median(lines.stream().map(line -> Double.valueOf(line[0])).toList());
        double insert = Report.median(lines.stream().map(line -> Double.valueOf(line[1])).toList());
        return new EnumMap<>(
                Map.of(Figure.MILLISECONDS, emit, Figure.INSERT_MILLISECONDS, insert, Figure.RATIO, emit / insert));
    }

    /** Adds the jobs from {@code first} to below {@code end}. */
    private void addJobs(int first, int end) throws SQLException {
        String id = database.ids.expression(database);
        String payload = Events.payloadExpression("n", options.payloadBytes());
        database.execute("%s FROM (SELECT %s AS id, %s AS payload FROM generate_series(%d, %d) n) jobs"
                .formatted(worker.queue.insert, id, payload, first, end - 1));
    }

    /** Waits until the handlers have made {@code count} INSERTs, and returns how many they have made. */
    private long awaitEffects(long count) throws Exception {
        long[] made = {0};
        while (made[0] < count) {
            long before = made[0];
            boolean hasAdvanced = Wait.atMost(STALL_SECONDS, POLL_MILLIS, () -> {
                if (!process.isAlive()) {
                    throw failure("exited with code " + process.exitValue());
                }
                // Counting the rows would take the database's time.
                made[0] = database.number("SELECT last_value FROM effect_position_seq WHERE is_called");
                return made[0] > before;
            });
            if (!hasAdvanced) {
                throw failure("made %d effects, and then none for %d s".formatted(before, STALL_SECONDS));
            }
            if (made[0] < count) {
                Thread.sleep(POLL_MILLIS);
            }
        }
        return made[0];
    }

    private long countUnfinished() throws SQLException {
        return database.number("SELECT COUNT(*) FROM " + worker.queue.table + " WHERE " + worker.queue.isUnfinished);
    }

    private void verify(int events) throws Exception {
        long distinct = database.number("SELECT COUNT(DISTINCT n) FROM effect");
        long repeated = database.number("SELECT COUNT(*) FROM effect") - distinct;
        long unfinished = countUnfinished();
        if (distinct != events || repeated > 0 || unfinished > 0) {
            throw failure("made %d of %d effects, repeated %d, and left %d jobs unfinished"
                    .formatted(distinct, events, repeated, unfinished));
        }
    }

    private void runToEnd(String program, String... arguments) throws Exception {
        start(program, arguments);
        if (!process.waitFor(Wait.LIMIT_SECONDS, TimeUnit.SECONDS)) {
            throw failure("did not exit within " + Wait.LIMIT_SECONDS + " s");
        }
        if (process.exitValue() != 0) {
            throw failure("exited with code " + process.exitValue());
        }
    }

    private void start(String program, String... arguments) throws IOException {
        ProcessBuilder builder = new ProcessBuilder(new ArrayList<>(WorkerPrograms.command(worker.language, program)))
                .directory(folder.toFile())
                .redirectOutput(folder.resolve("output").toFile())
                .redirectError(folder.resolve("errors").toFile());
        builder.command().addAll(List.of(arguments));

        // Any other variable could point the worker at a database that is not ours.
        builder.environment().keySet().removeIf(variable -> !ConsignRelay.inherits(variable));
        builder.environment().put("DATABASE_URL", url);
        builder.environment().put("PATH", folder + ":" + System.getenv("PATH"));
        // A worker that is killed cannot remove its temporary files.
        builder.environment().put("TMPDIR", folder.toString());
        process = Servers.spawn(builder);
    }

    private IllegalStateException failure(String problem) throws IOException {
        String log = Files.readString(folder.resolve("output")) + Files.readString(folder.resolve("errors"));
        return new IllegalStateException((name + " " + problem + "\n" + log).strip());
    }
}
