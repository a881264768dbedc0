package compare;

import compare.Worker.Language;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Iterator;
import java.util.List;
import java.util.OptionalInt;
import java.util.stream.Stream;

/** The command line with {@code --only worker}. The usage text is in xtask/src/main.rs. */
record WorkerOptions(
        boolean json,
        Path binary,
        int rounds,
        OptionalInt events,
        int payloadBytes,
        boolean isDistant,
        List<Workload> workloads,
        List<Worker> workers) {

    static final String NAME = "worker";
    private static final String DELAY = Options.name(Options.Workload.DELAY);

    enum Workload {
        BACKLOG(Worker.values()),
        UNTIL_IDLE(Worker.PROCRASTINATE, Worker.PSYCOPG, Worker.GRAPHILE, Worker.PG),
        EMIT_MANY(Worker.PSYCOPG, Worker.SQLALCHEMY, Worker.DJANGO, Worker.PG);

        private final List<Worker> workers;

        Workload(Worker... workers) {
            this.workers = List.of(workers);
        }
    }

    static WorkerOptions parse(List<String> arguments) {
        boolean json = false;
        Path binary = null;
        int rounds = 3;
        OptionalInt events = OptionalInt.empty();
        int payloadBytes = Events.PAYLOAD_BYTES;
        List<String> only = new ArrayList<>();
        for (Iterator<String> words = arguments.iterator(); words.hasNext(); ) {
            String option = words.next();
            switch (option) {
                case "--json" -> json = true;
                case "--binary" -> binary = Options.executable(option, words);
                case "--rounds" -> rounds = Options.number(option, words, 1, 100);
                case "--events" -> events = OptionalInt.of(Options.number(option, words, 200, 1_000_000));
                case "--payload-bytes" -> payloadBytes = Options.number(option, words, 50, 100_000);
                case "--only" -> only.addAll(Options.names(Options.value(option, words)));
                default -> throw new IllegalArgumentException("`--only worker` has no option `" + option + "`");
            }
        }
        if (ConsignRelay.SCHEMA != null) {
            throw new IllegalArgumentException(ConsignRelay.SCHEMA_VARIABLE + " needs `--only ordinary/postgres`");
        }

        only.removeIf(NAME::equals);
        boolean isDistant = only.removeIf(DELAY::equals);
        List<Workload> workloads = Options.take(only, Workload.values(), List.of(Workload.values()));
        List<Language> languages = Options.take(only, Language.values(), List.of());
        List<Worker> named = Options.take(only, Worker.values(), List.of());
        if (!only.isEmpty()) {
            Stream<String> constants = Stream.<Enum<?>[]>of(Workload.values(), Language.values(), Worker.values())
                    .flatMap(Arrays::stream)
                    .map(Options::name);
            List<String> known = Stream.concat(constants, Stream.of(DELAY)).toList();
            throw new IllegalArgumentException("with worker, --only takes " + known + ", not `" + only.get(0) + "`");
        }

        boolean takesAll = languages.isEmpty() && named.isEmpty();
        List<Worker> workers = Arrays.stream(Worker.values())
                .filter(worker -> takesAll || named.contains(worker) || languages.contains(worker.language))
                .toList();
        List<Worker> possible = workloads.stream().flatMap(it -> it.workers.stream()).distinct().toList();
        if (workers.stream().noneMatch(possible::contains)) {
            throw new IllegalArgumentException(
                    "the selected workloads run only with " + possible.stream().map(Options::name).toList());
        }
        return new WorkerOptions(json, binary, rounds, events, payloadBytes, isDistant, workloads, workers);
    }

    /** Returns the selected workers that take part in the workload. */
    List<Worker> workers(Workload workload) {
        return workers.stream().filter(workload.workers::contains).toList();
    }

    int events(Language language) {
        return events.orElse(language.events);
    }
}
