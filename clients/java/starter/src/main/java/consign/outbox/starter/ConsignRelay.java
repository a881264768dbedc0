package consign.outbox.starter;

import static consign.outbox.starter.Child.LOG;

import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.function.Supplier;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.context.SmartLifecycle;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * The relay that runs with the application. It starts when all beans exist, and so after Flyway and Liquibase. The web
 * server and the listeners have later phases: they start after it, and stop before it.
 */
public final class ConsignRelay implements SmartLifecycle, DisposableBean {
    private static final Duration IDLE_LIMIT = Duration.ofSeconds(30);
    /** A handler that outlasts the relay's drain has already exceeded its timeout. */
    private static final Duration WAIT_AFTER_DRAIN = Duration.ofSeconds(5);
    private static final List<String> CREATE_TOPOLOGY = List.of("topology", "apply");

    /** The status is UP, RESTARTING, STUCK or OFF. */
    record State(String status, Map<String, Object> details) {}

    private final Supplier<Application> inspection;
    private final boolean isEnabled;
    private final HandlerFailures failures = new HandlerFailures();
    private volatile Setup setup;
    private volatile Supervisor supervisor;
    private volatile boolean isRunning;
    private volatile String whyOff = "the property consign.enabled is false";

    ConsignRelay(Supplier<Application> inspection, boolean isEnabled) {
        this.inspection = inspection;
        this.isEnabled = isEnabled;
    }

    /** Calls {@link #deliverUntilIdle(Duration)} with a limit of 30 seconds. */
    public void deliverUntilIdle() throws Exception {
        deliverUntilIdle(IDLE_LIMIT);
    }

    /**
     * For tests: returns when all due events are published or handled, also those that the handlers emit. It does not
     * wait for the queues of other services, or for the application's own listeners.
     *
     * @throws Exception the first exception of a handler or task since the last call
     * @throws RelayException if an event is left after the limit
     */
    public synchronized void deliverUntilIdle(Duration limit) throws Exception {
        if (TransactionSynchronizationManager.isActualTransactionActive()) {
            throw RelayException.usage("consign sees only committed events: remove @Transactional from the test");
        } else if (!prepare()) {
            throw RelayException.usage("cannot deliver, because " + whyOff);
        }
        if (createsTopology() && (supervisor == null || !supervisor.isPrepared())) {
            new Child(setup, CREATE_TOPOLOGY).finish();
        }

        var child = new Child(setup, relayCommand(untilIdle(limit)));
        failures.onFirst(child::stop);
        try {
            child.finish();
        } catch (RelayException error) {
            failures.report();
            throw error;
        } finally {
            child.kill();
        }
        failures.report();
    }

    @Override
    public synchronized void start() {
        try {
            if (isEnabled && !isRunning && prepare()) {
                supervisor = new Supervisor(setup, createsTopology() ? CREATE_TOPOLOGY : null, relayCommand(List.of()));
            }
            isRunning = true;
        } catch (InterruptedException error) {
            Thread.currentThread().interrupt();
            throw RelayException.failure("the start was interrupted", error);
        }
    }

    /** Does all that needs only the database, so that a broker's outage cannot fail the application's start. */
    private boolean prepare() throws InterruptedException {
        if (setup != null) {
            return true;
        }
        var application = inspection.get();
        if (application.store() == null) {
            return stayOff("the application has no DataSource", true);
        }
        String embedded = Database.findEmbedded(application);
        if (embedded != null) {
            return stayOff("the DataSource is " + embedded + ", which runs inside the JVM: to deliver events, use "
                + "PostgreSQL, MySQL or MariaDB, for example with Testcontainers", true);
        }

        if (application.hasReceiver() || application.properties().create()) {
            var created = Setup.create(application, false, failures::record);
            try {
                check(created);
                setup = application.hasReceiver() ? created : null;
            } finally {
                if (setup == null) {
                    created.close();
                }
            }
        }
        // A service that has only listeners of its own needs no relay.
        return setup != null || stayOff("no event has a receiver: to publish events, set the property "
            + "consign.rabbitmq.exchange, consign.kafka.topic or consign.config-file", application.inboxName() == null);
    }

    private static void check(Setup setup) throws InterruptedException {
        var application = setup.application;
        if (application.properties().create()) {
            new Child(setup, List.of("migrate")).finish();
        }
        if (application.hasReceiver()) {
            String value = UUID.randomUUID().toString();
            var probe = new ArrayList<>(List.of("run", "--worker", "--probe=" + value));
            probe.addAll(untilIdle(IDLE_LIMIT));
            new Child(setup, probe).finish();
            if (!application.hasTenants()) {
                Database.requireProbe(application, value);
            }
        }
    }

    private boolean stayOff(String reason, boolean isUnexpected) {
        whyOff = reason;
        if (isUnexpected) {
            LOG.warn("consign stays off, because " + reason);
        } else {
            LOG.info("consign stays off, because " + reason);
        }
        return false;
    }

    private boolean createsTopology() {
        return setup.application.properties().create() && setup.application.mayHaveBroker();
    }

    private List<String> relayCommand(List<String> flags) {
        var words = new ArrayList<>(List.of("run", "--worker"));
        if (setup.application.properties().takeOver()) {
            words.add("--take-over");
        }
        words.addAll(flags);
        return words;
    }

    private static List<String> untilIdle(Duration limit) {
        return List.of("--until-idle", "--timeout=" + Math.max(1, limit.toSeconds()) + "s");
    }

    /** Spring waits for the callback as long as spring.lifecycle.timeout-per-shutdown-phase allows. */
    @Override
    public void stop(Runnable callback) {
        isRunning = false;
        if (supervisor == null) {
            callback.run();
        } else {
            supervisor.stop().thenRun(this::awaitHandlers).thenRun(callback);
        }
    }

    @Override
    public void stop() {
        isRunning = false;
        if (supervisor != null) {
            supervisor.stop().thenRun(this::awaitHandlers).join();
        }
    }

    private void awaitHandlers() {
        try {
            if (setup.server() != null && !setup.server().awaitIdle(WAIT_AFTER_DRAIN)) {
                LOG.warn("the application stops with handlers still running: their events will be delivered again");
            }
        } catch (InterruptedException error) {
            Thread.currentThread().interrupt();
        }
    }

    @Override
    public void destroy() {
        if (supervisor != null) {
            if (supervisor.isRelaying()) {
                LOG.warn("consign has not finished its drain, so its events will be delivered again: raise "
                    + "spring.lifecycle.timeout-per-shutdown-phase above your longest handler or task");
            }
            supervisor.kill();
        }
        if (setup != null) {
            setup.close();
        }
    }

    @Override
    public boolean isRunning() {
        return isRunning;
    }

    @Override
    public int getPhase() {
        return 0;
    }

    /** Returns null while the starter is off. */
    Setup setup() {
        return setup;
    }

    /** Reads only memory. */
    State state() {
        var current = supervisor;
        if (current == null || !isRunning) {
            return new State("OFF", Map.of("reason", current == null ? whyOff : "the application is stopping"));
        }
        var details = new LinkedHashMap<String, Object>();
        details.put("restarts", current.restarts());
        if (current.lastError() != null) {
            details.put("lastError", current.lastError());
        }
        boolean isStuck = setup.server() != null && setup.server().isStuck();
        return new State(isStuck ? "STUCK" : current.isRelaying() ? "UP" : "RESTARTING", details);
    }
}
