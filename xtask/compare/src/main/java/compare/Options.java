package compare;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Iterator;
import java.util.List;
import java.util.Locale;

/** The command line. The usage text is in xtask/src/main.rs. */
record Options(
        boolean json,
        boolean wire,
        Path binary,
        int rounds,
        int events,
        int steadySeconds,
        int debeziumPollMillis,
        List<Database.Kind> databases,
        List<Broker.Kind> brokers,
        List<Workload> workloads) {

    enum Workload {
        BACKLOG,
        STEADY
    }

    static Options parse(List<String> arguments) {
        boolean json = false;
        boolean wire = false;
        Path binary = null;
        int rounds = 5;
        int events = 50_000;
        int steadySeconds = 3;
        int pollMillis = 10;
        List<String> only = new ArrayList<>();
        for (Iterator<String> words = arguments.iterator(); words.hasNext(); ) {
            String option = words.next();
            switch (option) {
                case "--json" -> json = true;
                case "--wire" -> wire = true;
                case "--binary" -> binary = executable(value(option, words));
                case "--rounds" -> rounds = number(option, words, 1, 100);
                case "--events" -> events = number(option, words, 10_000, 1_000_000);
                case "--steady-seconds" -> steadySeconds = number(option, words, 1, 600);
                case "--debezium-poll-ms" -> pollMillis = number(option, words, 1, 1000);
                case "--only" -> only.addAll(List.of(value(option, words).split("[/,]", -1)));
                default -> throw new IllegalArgumentException("unknown option `" + option + "`");
            }
        }
        List<Database.Kind> databases = take(only, Database.Kind.values());
        List<Broker.Kind> brokers =
                wire ? take(only, new Broker.Kind[] {Broker.Kind.KAFKA}) : take(only, Broker.Kind.values());
        List<Workload> workloads = wire ? List.of() : take(only, Workload.values());
        if (!only.isEmpty()) {
            String known = wire ? "mysql or postgres" : "mysql, postgres, rabbitmq, kafka, backlog or steady";
            throw new IllegalArgumentException("--only takes " + known + ", not `" + only.get(0) + "`");
        }
        return new Options(
                json, wire, binary, rounds, events, steadySeconds, pollMillis, databases, brokers, workloads);
    }

    /** Returns the name of a constant on the command line and in the results. */
    static String name(Enum<?> constant) {
        return constant.name().toLowerCase(Locale.ROOT);
    }

    /** Removes the names of constants from {@code words}. Returns those constants, or all if none is named. */
    private static <T extends Enum<T>> List<T> take(List<String> words, T[] all) {
        List<T> named = Arrays.stream(all).filter(constant -> words.contains(name(constant))).toList();
        words.removeAll(named.stream().map(Options::name).toList());
        return named.isEmpty() ? List.of(all) : named;
    }

    private static String value(String option, Iterator<String> words) {
        if (!words.hasNext()) {
            throw new IllegalArgumentException(option + " needs a value");
        }
        return words.next();
    }

    private static int number(String option, Iterator<String> words, int min, int max) {
        String text = value(option, words);
        int number = text.matches("[0-9]{1,9}") ? Integer.parseInt(text) : -1;
        if (number < min || number > max) {
            throw new IllegalArgumentException(
                    option + " takes a number from " + min + " to " + max + ", not `" + text + "`");
        }
        return number;
    }

    private static Path executable(String name) {
        Path file = Path.of(name).toAbsolutePath();
        if (!Files.isRegularFile(file) || !Files.isExecutable(file)) {
            throw new IllegalArgumentException("--binary " + name + " is not an executable file");
        }
        return file;
    }
}
