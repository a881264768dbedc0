package compare;

import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.EnumMap;
import java.util.Iterator;
import java.util.List;
import java.util.Map;

/** The options and the rounds of {@code --only spring}. */
record SpringOutboxes(
        boolean json, Path binary, int rounds, int events, List<Database.Kind> databases, List<SpringOutbox> contenders) {
    static final String NAME = "spring";

    static SpringOutboxes parse(List<String> arguments) {
        boolean json = false;
        Path binary = null;
        int rounds = 3;
        int events = 20_000;
        List<String> only = new ArrayList<>();
        for (Iterator<String> words = arguments.iterator(); words.hasNext(); ) {
            String option = words.next();
            switch (option) {
                case "--json" -> json = true;
                case "--binary" -> binary = Options.executable(option, words);
                case "--rounds" -> rounds = Options.number(option, words, 1, 100);
                case "--events" -> events = Options.number(option, words, 10_000, 1_000_000);
                case "--only" -> only.addAll(Options.names(Options.value(option, words)));
                default -> throw new IllegalArgumentException("`" + option + "` does not apply to `--only spring`");
            }
        }

        only.removeIf(NAME::equals);
        var databases = Options.take(only, Database.Kind.values(), List.of(Database.Kind.values()));
        var contenders = Options.take(only, SpringOutbox.values(), List.of(SpringOutbox.values()));
        if (!only.isEmpty()) {
            throw new IllegalArgumentException("with spring, --only takes a database or a contender, not " + only);
        }
        return new SpringOutboxes(json, binary, rounds, events, databases, contenders);
    }

    boolean run() throws Exception {
        List<String> names = new ArrayList<>(List.of(Broker.Kind.RABBITMQ.service));
        databases.forEach(database -> names.add(Options.name(database)));
        Servers servers = Servers.start(names, false);
        SpringRun.build(contenders);

        ObjectNode document = new ObjectMapper().createObjectNode();
        try (QuorumQueue queue = new QuorumQueue(servers.get(Broker.Kind.RABBITMQ.service).port())) {
            for (Database.Kind database : databases) {
                var medians = Report.mediansOf(runRounds(servers, database, queue));
                Report.put(document.putObject(Options.name(database)), medians);
                if (!json) {
                    System.out.printf("spring, %s%n%s%n%n", Options.name(database), Report.table(medians));
                }
            }
        }

        List<String> notes = List.of(
                "Medians of %d rounds. The ratio is consign's rate divided by the row's, within a round.".formatted(rounds),
                "A backlog has %d events of 10,000 keys. The clock starts after a quarter or %d s, and runs at most %d s."
                        .formatted(events, SpringRun.WARM_UP_SECONDS, SpringRun.LIMIT_SECONDS),
                "CPU time is in µs per event. `relay` is the application with consign, without the JIT compilers.",
                "Only consign waits for RabbitMQ's confirmations. Modulith keeps no order.");
        notes.forEach(document.putArray("notes")::add);
        System.out.println(json ? document.toPrettyString() : String.join("\n", notes));
        return true;
    }

    private List<Map<SpringOutbox, Map<Figure, Double>>> runRounds(
            Servers servers, Database.Kind kind, QuorumQueue queue) throws Exception {
        List<Map<SpringOutbox, Map<Figure, Double>>> results = new ArrayList<>();
        List<SpringOutbox> order = new ArrayList<>(contenders);
        for (int index = 1; index <= rounds; index++) {
            Map<SpringOutbox, Map<Figure, Double>> round = new EnumMap<>(SpringOutbox.class);
            for (SpringOutbox contender : order) {
                try (Database database = new Database(kind, servers, NAME, EventIds.TIME_ORDERED)) {
                    round.put(contender, new SpringRun(contender, binary, servers, database, queue).drainBacklog(events));
                }
            }
            // Each round starts with the next contender.
            Collections.rotate(order, -1);

            if (round.containsKey(SpringOutbox.CONSIGN)) {
                double ours = round.get(SpringOutbox.CONSIGN).get(Figure.PER_SECOND);
                round.values().forEach(row -> row.put(Figure.RATIO, ours / row.get(Figure.PER_SECOND)));
            }
            results.add(round);
            Main.progress("spring, %s, round %d of %d%n%s".formatted(Options.name(kind), index, rounds, Report.table(round)));
        }
        return results;
    }
}
