package compare;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Iterator;
import java.util.List;
import java.util.Locale;
import java.util.OptionalInt;

/**
 * The command line. The usage text is in xtask/src/main.rs. {@code baseline} is null unless it is given.
 * {@code rate} and {@code isDistant} apply only to the ordinary load.
 */
record Options(
        boolean json,
        boolean wire,
        Path binary,
        Path baseline,
        boolean debezium,
        boolean poller,
        boolean bulk,
        boolean postponed,
        int rounds,
        OptionalInt events,
        int backlogSeconds,
        int limitSeconds,
        OptionalInt keys,
        int steadySeconds,
        int debeziumPollMillis,
        EventIds ids,
        OptionalInt rate,
        boolean isDistant,
        List<Database.Kind> databases,
        List<Broker.Kind> brokers,
        List<Workload> workloads,
        List<Mode> modes,
        List<Contender> skipped) {

    /** In the order in which they run. */
    enum Workload {
        BACKLOG,
        STEADY,
        GROWTH,
        DELAY,
        /** Never together with another workload. */
        ORDINARY,
        /** Last, because it raises the peak memory of Debezium's JVM and has warm-up rates of its own. */
        LARGE
    }

    enum Mode {
        /** A table like Debezium's. */
        APPEND_ONLY,
        /** The same with lean AMQP properties. */
        LEAN,
        /** The config that {@code consign init --yes} writes for a {@link NewTable}. */
        NEW_TABLE,
        /** The same with {@code --ordered no}. Only for pushes. */
        NEW_UNORDERED,
        /** The default mode on a table with a sent marker. */
        SOURCE_TABLE,
        /** Ordered mode on that table. */
        SOURCE_ORDERED;

        boolean hasSourceTable() {
            return this == SOURCE_TABLE || this == SOURCE_ORDERED;
        }
    }

    static Options parse(List<String> arguments) {
        boolean json = false;
        boolean wire = false;
        Path binary = null;
        Path baseline = null;
        boolean debezium = true;
        boolean poller = true;
        boolean postponed = true;
        OptionalInt rounds = OptionalInt.empty();
        OptionalInt events = OptionalInt.empty();
        int backlogSeconds = 5;
        OptionalInt limit = OptionalInt.empty();
        OptionalInt keys = OptionalInt.empty();
        OptionalInt steadySeconds = OptionalInt.empty();
        OptionalInt rate = OptionalInt.empty();
        int pollMillis = 10;
        EventIds ids = EventIds.TIME_ORDERED;
        List<String> only = new ArrayList<>();
        List<String> skip = new ArrayList<>();
        for (Iterator<String> words = arguments.iterator(); words.hasNext(); ) {
            String option = words.next();
            switch (option) {
                case "--json" -> json = true;
                case "--wire" -> wire = true;
                case "--binary" -> binary = executable(option, words);
                case "--baseline" -> baseline = executable(option, words);
                case "--no-debezium" -> debezium = false;
                case "--no-poller" -> poller = false;
                case "--no-postponed" -> postponed = false;
                case "--random-ids" -> ids = EventIds.RANDOM;
                case "--rounds" -> rounds = OptionalInt.of(number(option, words, 1, 100));
                case "--events" -> events = OptionalInt.of(number(option, words, 10_000, 1_000_000));
                case "--backlog-seconds" -> backlogSeconds = number(option, words, 1, 60);
                case "--limit-seconds" -> limit = OptionalInt.of(number(option, words, 1, 300));
                case "--keys" -> keys = OptionalInt.of(keys(option, words));
                case "--steady-seconds" -> steadySeconds = OptionalInt.of(number(option, words, 1, 600));
                case "--rate" -> rate = OptionalInt.of(number(option, words, 0, 5000));
                case "--debezium-poll-ms" -> pollMillis = number(option, words, 1, 1000);
                case "--only" -> only.addAll(names(value(option, words)));
                case "--skip" -> skip.addAll(List.of(value(option, words).split(",", -1)));
                default -> throw new IllegalArgumentException("unknown option `" + option + "`");
            }
        }
        boolean isOrdinary = !wire && only.contains(name(Workload.ORDINARY));
        boolean isDistant = isOrdinary && only.removeIf(name(Workload.DELAY)::equals);
        if (rate.isPresent() && !isOrdinary) {
            throw new IllegalArgumentException("--rate needs `--only ordinary`");
        }
        boolean isPush = !wire && !isOrdinary && only.contains(name(Broker.Kind.PUSH));
        if (isOrdinary) {
            completeNames(only, "ordinary", List.of(List.of("mysql", "postgres"), List.of("rabbitmq", "push"),
                    List.of("new_table", "new_unordered")));
        } else if (isPush) {
            completeNames(only, "push", List.of(List.of("postgres"), List.of("backlog", "growth"),
                    List.of("new_table", "new_unordered")));
            if (keys.isPresent()) {
                throw new IllegalArgumentException("--keys does not apply to push, which always has 10000 keys");
            }
        } else if (only.contains(name(Mode.NEW_UNORDERED))) {
            throw new IllegalArgumentException("the mode `new_unordered` needs `--only push` or `--only ordinary`");
        }
        int limitSeconds = limit.orElse(isPush ? 3 : 10);
        List<Database.Kind> databases = take(only, Database.Kind.values(), List.of(Database.Kind.values()));
        if (ConsignRelay.SCHEMA != null && (!isOrdinary || databases.contains(Database.Kind.MYSQL))) {
            throw new IllegalArgumentException(ConsignRelay.SCHEMA_VARIABLE + " needs `--only ordinary/postgres`");
        }
        Broker.Kind[] knownBrokers = wire ? new Broker.Kind[] {Broker.Kind.KAFKA} : Broker.Kind.values();
        List<Broker.Kind> usualBrokers =
                wire ? List.of(Broker.Kind.KAFKA) : List.of(Broker.Kind.RABBITMQ, Broker.Kind.KAFKA);
        List<Broker.Kind> brokers = take(only, knownBrokers, usualBrokers);
        List<Workload> workloads = List.of();
        List<Mode> modes = List.of();
        boolean bulk = false;
        if (!wire) {
            // The bulk-written case is a further contender in the rounds of the backlog.
            bulk = only.contains("bulk") || Arrays.stream(Workload.values()).noneMatch(it -> only.contains(name(it)));
            only.replaceAll(word -> word.equals("bulk") ? name(Workload.BACKLOG) : word);
            workloads = take(only, Workload.values(), List.of(Workload.BACKLOG, Workload.STEADY));
            modes = take(only, Mode.values(), Arrays.stream(Mode.values()).filter(it -> it != Mode.LEAN).toList());
        }
        if (!only.isEmpty()) {
            String known = wire ? "mysql or postgres" : "the name of a database, broker, workload or mode";
            throw new IllegalArgumentException("--only takes " + known + ", not `" + only.get(0) + "`");
        }
        List<Contender> skippable = Arrays.stream(Contender.values()).filter(it -> it != Contender.NO_OUTBOX).toList();
        List<Contender> skipped = take(skip, skippable.toArray(Contender[]::new), List.of());
        if (!skip.isEmpty()) {
            throw new IllegalArgumentException("--skip takes names from "
                    + skippable.stream().map(Options::name).toList() + ", not `" + skip.get(0) + "`");
        }
        if (modes.equals(List.of(Mode.LEAN))) {
            if (!brokers.contains(Broker.Kind.RABBITMQ)) {
                throw new IllegalArgumentException("the mode `lean` needs the broker rabbitmq");
            }
            brokers = List.of(Broker.Kind.RABBITMQ);
        }
        if (brokers.contains(Broker.Kind.ROCKETMQ)) {
            modes = modes.stream().filter(Mode::hasSourceTable).toList();
            if (modes.isEmpty()) {
                throw new IllegalArgumentException("the broker rocketmq needs the mode source_table or source_ordered");
            }
        }
        if (!wire && modes.stream().allMatch(Mode::hasSourceTable)) {
            brokers = brokers.stream().filter(it -> it != Broker.Kind.RABBITMQ).toList();
            if (brokers.isEmpty()) {
                throw new IllegalArgumentException("the modes of source tables need the broker kafka or rocketmq");
            }
            // These modes are compared with the poller.
            debezium = false;
        }
        Options options = new Options(json, wire, binary, baseline, debezium, poller, bulk, postponed,
                rounds.orElse(isOrdinary ? 3 : 5), events, backlogSeconds, limitSeconds, keys,
                steadySeconds.orElse(isOrdinary ? 9 : 3), pollMillis, ids, rate, isDistant, databases, brokers,
                workloads, modes, skipped);
        if (!wire && brokers.stream().allMatch(broker -> options.workloads(broker).isEmpty())) {
            throw new IllegalArgumentException("these options leave no contender of consign; the mode `source_table` "
                    + "needs the workload backlog or growth, and `source_ordered` needs backlog");
        }
        return options;
    }

    /** Adds each group of which {@code --only} names nothing, and rejects names that do not apply to the comparison. */
    private static void completeNames(List<String> only, String comparison, List<List<String>> groups) {
        List<String> known = groups.stream().flatMap(List::stream).toList();
        for (String word : only) {
            if (!known.contains(word) && !word.equals(comparison)) {
                throw new IllegalArgumentException(
                        "with " + comparison + ", --only takes " + known + ", not `" + word + "`");
            }
        }
        groups.stream().filter(group -> group.stream().noneMatch(only::contains)).forEach(only::addAll);
    }

    /** Returns whether this is the comparison of backlogs with River. */
    boolean isPush() {
        return brokers.contains(Broker.Kind.PUSH) && !isOrdinary();
    }

    boolean isOrdinary() {
        return workloads.contains(Workload.ORDINARY);
    }

    /** Returns the rate of each {@link Pair.Result}. The other workloads share one result without a rate. */
    List<OptionalInt> rates() {
        return isOrdinary() && rate.isEmpty() ? Ordinary.RATES.stream().map(OptionalInt::of).toList() : List.of(rate);
    }

    /** Returns the selected workloads in which one of the selected modes takes part with this broker. */
    List<Workload> workloads(Broker.Kind broker) {
        return workloads.stream()
                .filter(workload -> contenders(workload, broker).stream().anyMatch(it -> it.mode != null))
                .toList();
    }

    List<Contender> contenders(Workload workload, Broker.Kind broker) {
        return Arrays.stream(Contender.values())
                .filter(contender -> !skipped.contains(contender) && takesPart(contender, workload, broker))
                .toList();
    }

    private boolean takesPart(Contender contender, Workload workload, Broker.Kind broker) {
        if (contender.mode != null && !modes.contains(contender.mode) || contender.isBaseline && baseline == null) {
            return false;
        }
        if (workload == Workload.ORDINARY) {
            return switch (contender) {
                case NEW_TABLE, BASELINE_NEW_TABLE -> broker == Broker.Kind.RABBITMQ;
                case PUSH_8, BASELINE_PUSH_8, PUSH_UNORDERED_8, BASELINE_PUSH_UNORDERED_8, RIVER_8 ->
                        broker == Broker.Kind.PUSH;
                case POLLER -> poller;
                default -> false;
            };
        }
        boolean isBacklog = workload == Workload.BACKLOG;
        if (contender.isPush() != isPush()) {
            return false;
        }
        if (isPush()) {
            // A large backlog takes long, so only the first selected mode drains it, at its highest rate.
            return isBacklog
                    || contender.mode == modes.get(0) && contender.requests == Contender.PUSH_100.requests
                            && !contender.hasOneTime();
        }
        return switch (contender) {
            case NO_OUTBOX -> workload == Workload.STEADY;
            // These two workloads compare consign with itself.
            case DEBEZIUM -> debezium && workload != Workload.GROWTH && workload != Workload.DELAY;
            case DEBEZIUM_BULK -> debezium && bulk && isBacklog;
            case APPEND_ONLY, BASELINE_APPEND_ONLY -> true;
            case LEAN -> broker == Broker.Kind.RABBITMQ;
            // Without Debezium, these would only repeat the keyed backlog.
            case NEW_TABLE, BASELINE_NEW_TABLE ->
                    debezium && isBacklog || !hasKeyedBacklog(Mode.NEW_TABLE, workload, broker);
            case POLLER -> isBacklog && modes.stream().anyMatch(mode -> hasKeyedBacklog(mode, workload, broker));
            case POLLER_ON_NEW_TABLE -> isBacklog && hasKeyedBacklog(Mode.NEW_TABLE, workload, broker);
            default ->
                    hasKeyedBacklog(contender.mode, workload, broker) && keys.orElse(contender.keys) == contender.keys;
        };
    }

    /** Returns whether the mode drains a {@link KeyedBacklog} in this workload. */
    private boolean hasKeyedBacklog(Mode mode, Workload workload, Broker.Kind broker) {
        boolean hasWorkload = switch (mode) {
            case APPEND_ONLY, LEAN, NEW_UNORDERED -> false;
            case NEW_TABLE, SOURCE_TABLE -> workload == Workload.BACKLOG && poller || workload == Workload.GROWTH;
            case SOURCE_ORDERED -> workload == Workload.BACKLOG && poller;
        };
        return hasWorkload && modes.contains(mode) && broker != Broker.Kind.RABBITMQ;
    }

    /** Returns the name of a constant on the command line and in the results. */
    static String name(Enum<?> constant) {
        return constant.name().toLowerCase(Locale.ROOT);
    }

    /** Splits a value of {@code --only}. */
    static List<String> names(String value) {
        return List.of(value.split("[/,]", -1));
    }

    /** Removes the names of constants from {@code words}. Returns those constants, or else {@code usual}. */
    static <T extends Enum<T>> List<T> take(List<String> words, T[] all, List<T> usual) {
        List<T> named = Arrays.stream(all).filter(constant -> words.contains(name(constant))).toList();
        words.removeAll(named.stream().map(Options::name).toList());
        return named.isEmpty() ? usual : named;
    }

    static String value(String option, Iterator<String> words) {
        if (!words.hasNext()) {
            throw new IllegalArgumentException(option + " needs a value");
        }
        return words.next();
    }

    static int number(String option, Iterator<String> words, int min, int max) {
        String text = value(option, words);
        int number = text.matches("[0-9]{1,9}") ? Integer.parseInt(text) : -1;
        if (number < min || number > max) {
            throw new IllegalArgumentException(
                    option + " takes a number from " + min + " to " + max + ", not `" + text + "`");
        }
        return number;
    }

    private static int keys(String option, Iterator<String> words) {
        String text = value(option, words);
        if (!List.of("100", "10000").contains(text)) {
            throw new IllegalArgumentException(option + " takes 100 or 10000, not `" + text + "`");
        }
        return Integer.parseInt(text);
    }

    static Path executable(String option, Iterator<String> words) {
        String name = value(option, words);
        Path file = Path.of(name).toAbsolutePath();
        if (!Files.isRegularFile(file) || !Files.isExecutable(file)) {
            throw new IllegalArgumentException(option + " " + name + " is not an executable file");
        }
        return file;
    }
}
