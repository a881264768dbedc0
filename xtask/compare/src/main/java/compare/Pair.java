package compare;

import compare.Backlog.After;
import compare.Options.Workload;
import java.util.ArrayList;
import java.util.Collections;
import java.util.EnumMap;
import java.util.List;
import java.util.Map;
import java.util.OptionalInt;

/** Runs all rounds for one database and one broker. */
final class Pair {
    /** The figures of one workload in one round. */
    record Round(Map<Contender, Map<Figure, Double>> figures) {}

    /** {@code rate} is the number of events a second, and is present only for the ordinary load. */
    record Result(Database.Kind database, Broker.Kind broker, OptionalInt rate, Map<Workload, List<Round>> rounds) {
        String name() {
            String pair = Options.name(database) + "/" + Options.name(broker);
            return rate.isPresent() ? pair + ", " + rate.getAsInt() + " events a second" : pair;
        }
    }

    private interface Measurement {
        Map<Figure, Double> run(Contender contender, int round) throws Exception;
    }

    private interface Drain {
        Map<Figure, Double> run(boolean isReference) throws Exception;
    }

    static final int GROWTH_EVENTS = 50_000;
    static final int PUSH_GROWTH_EVENTS = 10_000;
    static final int PUSH_EVENTS = 30_000;
    static final int GROWTH_FACTOR = 10;
    static final int DELAY_MILLIS = 2;
    /** Debezium waits this long for a full batch, so a longer interval would delay the end of a backlog. */
    private static final int BACKLOG_POLL_MILLIS = 10;
    private static final List<Figure> ABOVE_NO_OUTBOX =
            List.of(Figure.CPU_US, Figure.DATABASE_CPU_US, Figure.BROKER_CPU_US);
    private static final Map<Figure, Figure> ORDINARY_RATIOS = Map.of(
            Figure.DATABASE_CPU_PERCENT, Figure.DATABASE_CPU_RATIO_TO_POLLER,
            Figure.STATEMENTS_PER_SECOND, Figure.STATEMENTS_RATIO_TO_POLLER,
            Figure.LATENCY_MEDIAN_MS, Figure.LATENCY_MEDIAN_RATIO_TO_POLLER,
            Figure.LATENCY_P99_MS, Figure.LATENCY_P99_RATIO_TO_POLLER);

    private final Options options;
    private final Lineup lineup;
    private final Result result;
    /** The highest rate of each contender's latest warm-up. */
    private final Map<Contender, Double> warmRates = new EnumMap<>(Contender.class);

    private Pair(Options options, Lineup lineup, Result result) {
        this.options = options;
        this.lineup = lineup;
        this.result = result;
    }

    /** Adds each round to {@code result} as soon as it is complete. */
    static void run(Options options, Servers servers, Result result) throws Exception {
        try (Lineup lineup = new Lineup(options, servers, result.database(), result.broker())) {
            Pair pair = new Pair(options, lineup, result);
            for (Workload workload : options.workloads(result.broker())) {
                switch (workload) {
                    case BACKLOG -> pair.backlog(workload, Events.PAYLOAD_BYTES);
                    case LARGE -> pair.backlog(workload, Events.LARGE_PAYLOAD_BYTES);
                    case STEADY -> pair.steady();
                    case ORDINARY -> pair.ordinary();
                    case GROWTH -> pair.growth();
                    case DELAY -> pair.delay();
                }
            }
        }
    }

    private void backlog(Workload workload, int payloadBytes) throws Exception {
        Map<Contender, Backlog> backlogs = new EnumMap<>(Contender.class);
        Contender firstKeyed = contenders(workload).stream().filter(Contender::isKeyed).findFirst().orElse(null);
        for (Contender contender : contenders(workload)) {
            Backlog backlog = newBacklog(contender, payloadBytes, contender == Contender.DEBEZIUM_BULK);
            // The first keyed contender, usually the poller, warms up the broker and sets the size for the others.
            Contender sizedBy = contender.isKeyed() ? firstKeyed : contender;
            if (contender == sizedBy) {
                warmUp(workload, backlog);
            }
            backlog.resize(size(sizedBy));
            backlogs.put(contender, backlog);
        }
        rounds(workload, (contender, round) -> {
            // The postponed work can take longer than the drain, so only one round waits for it.
            boolean waits = workload == Workload.BACKLOG && round == options.rounds() - 1
                    && options.postponed() && contender != Contender.DEBEZIUM_BULK;
            return drainSized(backlogs.get(contender), waits ? After.POSTPONED_WORK : After.VERIFY);
        });
        for (Backlog backlog : backlogs.values()) {
            backlog.release();
        }
    }

    private void steady() throws Exception {
        if (contenders(Workload.STEADY).contains(Contender.DEBEZIUM)) {
            if (!warmRates.containsKey(Contender.DEBEZIUM)) {
                Backlog backlog = newBacklog(Contender.DEBEZIUM, Events.PAYLOAD_BYTES, true);
                warmUp(Workload.STEADY, backlog);
                backlog.release();
            }
            Stage stage = lineup.stage(Contender.DEBEZIUM);
            lineup.debezium().capture(stage.database(), Contender.DEBEZIUM.table());
            lineup.debezium().set("poll.interval.ms", options.debeziumPollMillis());
            Steady.run(stage, Math.min(3 * options.steadySeconds(), 15));
        } else {
            warmUpConsign(Workload.STEADY);
        }
        rounds(Workload.STEADY, (contender, round) -> Steady.run(lineup.stage(contender), options.steadySeconds()));
    }

    private void ordinary() throws Exception {
        // New databases and tables cause background work, which must not count for the first contender.
        List<Stage> stages = new ArrayList<>();
        for (Contender contender : contenders(Workload.ORDINARY)) {
            stages.add(lineup.stage(contender));
        }
        stages.get(0).awaitQuiet(false, 5);
        rounds(Workload.ORDINARY, (contender, round) ->
                Ordinary.run(lineup.stage(contender), result.rate().getAsInt(), options.steadySeconds(), round));
    }

    private void growth() throws Exception {
        warmUpConsign(Workload.GROWTH);
        int small = options.events().orElse(options.isPush() ? PUSH_GROWTH_EVENTS : GROWTH_EVENTS);
        rounds(Workload.GROWTH, (contender, round) -> withReference(round, isReference -> {
            Backlog backlog = unlimitedBacklog(contender);
            backlog.resize(isReference ? small : small * GROWTH_FACTOR);
            return backlog.drain(After.VERIFY);
        }));
    }

    /** The reference also goes through the proxies, so that their CPU time does not count as delay. */
    private void delay() throws Exception {
        warmUpConsign(Workload.DELAY);
        try (DelayProxy toDatabase = new DelayProxy(lineup.databasePort(), false);
                DelayProxy toBroker = new DelayProxy(lineup.brokerPort(), result.broker() == Broker.Kind.KAFKA)) {
            rounds(Workload.DELAY, (contender, round) -> {
                Stage stage = lineup.stageBehind(contender, toDatabase, toBroker);
                Backlog backlog = new Backlog(stage, Events.PAYLOAD_BYTES);
                backlog.resize(size(contender));
                return withReference(round, isReference -> {
                    toDatabase.setRoundTripMillis(isReference ? 0 : DELAY_MILLIS);
                    toBroker.setRoundTripMillis(isReference ? 0 : DELAY_MILLIS);
                    Map<Figure, Double> figures = drainSized(backlog, After.VERIFY);
                    if (toBroker.takeForwardedBytes() < backlog.events) {
                        throw new IllegalStateException("consign reached the broker without the proxy that delays it");
                    }
                    return figures;
                });
            });
        }
    }

    /** Drains a backlog and its reference, in an order that alternates with the rounds. */
    private static Map<Figure, Double> withReference(int round, Drain drain) throws Exception {
        boolean referenceFirst = round % 2 == 0;
        Map<Figure, Double> first = drain.run(referenceFirst);
        Map<Figure, Double> second = drain.run(!referenceFirst);
        Map<Figure, Double> figures = referenceFirst ? second : first;
        double reference = (referenceFirst ? first : second).get(Figure.PER_SECOND);
        figures.put(Figure.REFERENCE_PER_SECOND, reference);
        figures.put(Figure.RATIO_TO_REFERENCE, figures.get(Figure.PER_SECOND) / reference);
        return figures;
    }

    private Map<Figure, Double> drainSized(Backlog backlog, After after) throws Exception {
        Map<Figure, Double> figures = backlog.drain(after);
        boolean hasOwnSize = options.events().isEmpty() && !backlog.stage.contender().isKeyed();
        if (hasOwnSize && figures.get(Figure.SECONDS) < options.backlogSeconds()) {
            Main.progress("warning: %s drained its backlog in only %.1f s"
                    .formatted(Options.name(backlog.stage.contender()), figures.get(Figure.SECONDS)));
        }
        return figures;
    }

    private Backlog newBacklog(Contender contender, int payloadBytes, boolean logInBulk) throws Exception {
        Stage stage = lineup.stage(contender);
        if (contender.isKeyed()) {
            return new KeyedBacklog(stage, options.limitSeconds());
        }
        if (!contender.isDebezium()) {
            return new Backlog(stage, payloadBytes);
        }
        lineup.debezium().set("poll.interval.ms", BACKLOG_POLL_MILLIS);
        return new LoggedBacklog(stage, lineup.debezium(), payloadBytes, logInBulk);
    }

    /** Returns a backlog that one of consign's contenders drains to its end. */
    private Backlog unlimitedBacklog(Contender contender) throws Exception {
        Stage stage = lineup.stage(contender);
        return contender.isKeyed()
                ? new KeyedBacklog(stage, Wait.LIMIT_SECONDS)
                : new Backlog(stage, Events.PAYLOAD_BYTES);
    }

    private void warmUpConsign(Workload workload) throws Exception {
        for (Contender contender : contenders(workload)) {
            boolean isWarm = contender.isKeyed()
                    ? warmRates.keySet().stream().anyMatch(Contender::isKeyed)
                    : warmRates.containsKey(contender);
            if (contender.mode != null && !isWarm) {
                warmUp(workload, unlimitedBacklog(contender));
            }
        }
    }

    private void warmUp(Workload workload, Backlog backlog) throws Exception {
        if (options.isPush()) {
            // No JVM takes part, and the size is fixed.
            return;
        }
        boolean needsOnlySize = !warmRates.isEmpty() && backlog.stage.relay() instanceof ConsignRelay;
        if (needsOnlySize && options.events().isPresent()) {
            return;
        }
        // The first backlog must outlast a few batches of the fastest relay.
        int eventsMin = result.broker() != Broker.Kind.RABBITMQ && workload != Workload.LARGE ? 30_000 : 10_000;
        double rate = backlog.warmUp(title(workload), eventsMin, options.events().orElse(Integer.MAX_VALUE));
        warmRates.put(backlog.stage.contender(), rate);
    }

    private int size(Contender contender) {
        if (contender.isPush()) {
            return options.events().orElse(PUSH_EVENTS);
        }
        return options.events().orElseGet(() -> Backlog.sizeFor(warmRates.get(contender), options.backlogSeconds()));
    }

    private List<Contender> contenders(Workload workload) {
        return options.contenders(workload, result.broker()).stream()
                .filter(contender -> !contender.isRiver() || result.database() == Database.Kind.POSTGRES)
                .toList();
    }

    private String title(Workload workload) {
        return result.name() + ", " + Options.name(workload);
    }

    private void rounds(Workload workload, Measurement measurement) throws Exception {
        for (int index = 0; index < options.rounds(); index++) {
            List<Contender> order = new ArrayList<>(contenders(workload));
            // Each round starts with the next contender.
            Collections.rotate(order, -index);
            Round round = new Round(new EnumMap<>(Contender.class));
            for (Contender contender : order) {
                round.figures().put(contender, measurement.run(contender, index));
            }
            if (workload == Workload.ORDINARY) {
                addOrdinaryRatios(round.figures());
            } else {
                addRatios(workload, round.figures());
            }
            result.rounds().computeIfAbsent(workload, unused -> new ArrayList<>()).add(round);
            Main.progress("%s, round %d of %d%n%s"
                    .formatted(title(workload), index + 1, options.rounds(), Report.table(round)));
        }
        if (options.rounds() > 1) {
            Round medians = Report.medians(result.rounds().get(workload));
            Main.progress("%s, medians%n%s".formatted(title(workload), Report.table(medians)));
        }
    }

    private static void addOrdinaryRatios(Map<Contender, Map<Figure, Double>> all) {
        Map<Figure, Double> poller = all.getOrDefault(Contender.POLLER, Map.of());
        ORDINARY_RATIOS.forEach((figure, ratio) -> {
            // An idle run has no latency, and a short one may end before MySQL has used one tick of CPU time.
            if (poller.getOrDefault(figure, 0.0) > 0) {
                all.values().forEach(own -> own.put(ratio, own.get(figure) / poller.get(figure)));
            }
        });
    }

    private static void addRatios(Workload workload, Map<Contender, Map<Figure, Double>> all) {
        boolean isSteady = workload == Workload.STEADY;
        List<Contender> relays = all.keySet().stream().filter(it -> it != Contender.NO_OUTBOX).toList();
        if (isSteady) {
            for (Figure figure : ABOVE_NO_OUTBOX) {
                double without = all.get(Contender.NO_OUTBOX).get(figure);
                relays.forEach(contender -> all.get(contender).merge(figure, -without, Double::sum));
            }
        }
        Figure compared = isSteady ? Figure.CPU_US : Figure.PER_SECOND;
        for (Contender contender : relays) {
            Map<Figure, Double> own = all.get(contender);
            for (Contender other : relays) {
                if (other.isKeyed() != contender.isKeyed() || other.requests != contender.requests) {
                    continue;
                }
                double ratio = own.get(compared) / all.get(other).get(compared);
                if (other == Contender.DEBEZIUM) {
                    own.put(isSteady ? Figure.CPU_RATIO : Figure.RATIO_TO_DEBEZIUM, ratio);
                } else if (other == Contender.DEBEZIUM_BULK) {
                    own.put(Figure.RATIO_TO_DEBEZIUM_BULK, ratio);
                } else if (other == Contender.POLLER_ON_NEW_TABLE && contender.hasNewTable()) {
                    own.put(Figure.RATIO_TO_POLLER_ON_NEW_TABLE, ratio);
                } else if (other == Contender.POLLER) {
                    own.put(Figure.RATIO_TO_POLLER, ratio);
                } else if (other.isRiver()) {
                    own.put(Figure.RATIO_TO_RIVER, ratio);
                } else if (other.isBaseline && other.mode == contender.mode && other.keys == contender.keys
                        && !contender.hasOneTime()) {
                    own.put(isSteady ? Figure.CPU_RATIO_TO_BASELINE : Figure.RATIO_TO_BASELINE, ratio);
                }
            }
        }
    }
}
