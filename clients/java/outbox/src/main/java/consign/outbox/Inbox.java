package consign.outbox;

import static java.nio.charset.StandardCharsets.UTF_8;

import consign.outbox.Markers.Claim;
import consign.outbox.Markers.Found;
import consign.outbox.Markers.Marker;
import consign.outbox.Result.Action;
import consign.outbox.Result.Outcome;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;

/** An idempotent consumer: a message's marker commits together with its handler's change. It is thread-safe. */
public final class Inbox {
    private static final int MESSAGE_ID_BYTES_MAX = 255;
    private static final System.Logger LOG = System.getLogger(Inbox.class.getName());

    /** Makes the business change on the connection, which refuses to commit or roll back. */
    @FunctionalInterface
    public interface Handler<T> {
        void handle(Connection connection, T payload) throws Exception;
    }

    /** A {@link Handler} that also gets the message's id, type and headers. */
    @FunctionalInterface
    public interface MessageHandler<T> {
        void handle(Connection connection, T payload, Message message) throws Exception;
    }

    /** The code of a task, which calls other services. It holds no transaction until it calls the job's finish. */
    @FunctionalInterface
    public interface JobHandler<T> {
        void run(T payload, Job job) throws Exception;
    }

    /** Makes a business change in Spring's current transaction. */
    @FunctionalInterface
    public interface Task<E extends Exception> {
        void run() throws E;
    }

    /** Makes a business change on the connection, which refuses to commit or roll back. */
    @FunctionalInterface
    public interface JdbcTask<E extends Exception> {
        void run(Connection connection) throws E;
    }

    /** Surrounds an attempt. It must run {@code attempt}, which does not throw the handler's exceptions. */
    @FunctionalInterface
    public interface Hook {
        void around(Message message, Runnable attempt) throws Exception;
    }

    /** Has either a handler or a task. */
    record Registration<T>(Class<T> payloadType, Key key, RunOptions<T> options, MessageHandler<? super T> handler,
            JobHandler<? super T> task) {
        boolean isTask() {
            return task != null;
        }
    }

    private final String name;
    private final Store store;
    private final InboxOptions options;
    private final Map<String, Registration<?>> handlers = new ConcurrentHashMap<>();
    private final Warnings warnings = new Warnings(Inbox.class);
    private final Callers callers = new Callers();
    private final Markers markers;
    private final Failures failures;
    private final Runs runs;
    private volatile Hook hook;
    /** Null unless the starter has asked for them. */
    private volatile ListenerFailures listenerFailures;

    /** Takes the name of the {@code [[consumer]]} in consign's config, which has up to 57 characters. */
    public Inbox(String name, Store store) {
        this(name, store, InboxOptions.DEFAULT);
    }

    public Inbox(String name, Store store, InboxOptions options) {
        Event.checkLength("the consumer's name", Objects.requireNonNull(name), 64 - Markers.PUSHED_SUFFIX.length());
        this.name = name;
        this.store = Objects.requireNonNull(store, "store");
        this.options = Objects.requireNonNull(options, "options");
        markers = new Markers(store, warnings);
        failures = new Failures(options);
        runs = new Runs(name, store, markers);
    }

    /** Registers the handler of one event type. A message is rejected if the codec cannot read it as that class. */
    public <T> Inbox on(String eventType, Class<T> payloadType, Key key, Handler<? super T> handler) {
        return onMessage(eventType, payloadType, key,
            (connection, payload, message) -> handler.handle(connection, payload));
    }

    /** Like {@link #on}, for a handler that needs the message's id, type or headers. */
    public <T> Inbox onMessage(String eventType, Class<T> payloadType, Key key, MessageHandler<? super T> handler) {
        return onMessage(eventType, payloadType, key, RunOptions.defaults(), handler);
    }

    /** Registers a handler that has its own timeout, or its own limit on the runs of a push. */
    public <T> Inbox onMessage(String eventType, Class<T> payloadType, Key key, RunOptions<T> options,
            MessageHandler<? super T> handler) {
        if (options.onUnknownOutcome != null) {
            throw new IllegalArgumentException("onUnknownOutcome of " + eventType + " needs a task, because a failed "
                + "handler rolls back: use onGiveUp");
        }
        return register(eventType, new Registration<>(payloadType, key, options, handler, null));
    }

    /** Registers the task of one event type. It needs the starter or an endpoint: {@code handle} does not run it. */
    public <T> Inbox task(String eventType, Class<T> payloadType, Key key, RunOptions<T> options,
            JobHandler<? super T> task) {
        return register(eventType, new Registration<>(payloadType, key, options, null, Objects.requireNonNull(task)));
    }

    private synchronized Inbox register(String eventType, Registration<?> registration) {
        Key key = registration.key();
        if (handlers.containsKey(eventType)) {
            throw new IllegalStateException("consumer " + name + " already has a handler for " + eventType);
        }
        handlers.forEach((otherType, other) -> {
            if (key.collidesWith(other.key())) {
                throw new IllegalStateException(("consumer %s: %s and %s can have the same key %s, so a message of one "
                    + "type would hide that of the other: name the operation in each key, or call Key.shared()")
                    .formatted(name, otherType, eventType, key.template));
            }
        });

        handlers.put(eventType, registration);
        return this;
    }

    /**
     * Registers the hook around each attempt. It starts before the inbox takes a connection, so it can select a
     * tenant's database. {@code once} and the test helpers do not call it. It also surrounds each renewal of a task's
     * lease, on another thread.
     */
    public synchronized Inbox around(Hook hook) {
        if (this.hook != null) {
            throw new IllegalStateException("consumer " + name + " already has an around hook: combine the two");
        }
        this.hook = Objects.requireNonNull(hook, "hook");
        return this;
    }

    /**
     * Applies a message from your own broker loop. The id and the type may be null. A failure is returned and not
     * thrown, so a listener that acknowledges when it returns must call {@link #once(OnceKey, Task)} instead.
     */
    public Result handle(String messageId, String eventType, byte[] body) {
        return handle(messageId, eventType, body, Map.of());
    }

    /** Also passes the headers to the handler, as text. They may be null. */
    public Result handle(String messageId, String eventType, byte[] body, Map<String, ?> headers) {
        if (store.isInTransaction()) {
            warnings.warn("consumer %s: handle() was called in a transaction, so it needs a second connection, which "
                + "can exhaust the pool: in a @Transactional listener, call once() instead", name);
        }
        return receive(new Delivery(messageId, eventType, body, headers, false));
    }

    /** Calls {@link #once(String, Object, Task)} without values, so every repetition of the key is a duplicate. */
    public <E extends Exception> boolean once(String key, Task<E> task) throws E {
        return once(key, null, task);
    }

    /** Calls {@link #once(OnceKey, Task)} without an event id. */
    public <E extends Exception> boolean once(String key, Object values, Task<E> task) throws E {
        return once(OnceKey.of(key).withValues(values), task);
    }

    /** Calls {@link #once(OnceKey, JdbcTask)} without an event id. */
    public <E extends Exception> boolean once(String key, Object values, JdbcTask<E> task) throws E, SQLException {
        return once(OnceKey.of(key).withValues(values), task);
    }

    /** Calls {@link #once(Connection, OnceKey, JdbcTask)} without an event id. */
    public <E extends Exception> boolean once(Connection connection, String key, Object values, JdbcTask<E> task)
            throws E, SQLException {
        return once(connection, OnceKey.of(key).withValues(values), task);
    }

    /**
     * Runs the task unless the business key was applied before. It joins Spring's current transaction, or else opens
     * one. Any exception makes a joined transaction rollback-only. The inbox must have a {@link SpringStore}.
     *
     * @return true if the task ran, and false for a duplicate
     * @throws E the task's own exception
     * @throws ConflictException if the key was applied with other values
     * @throws PartlyAppliedException if a failed attempt committed the key's marker
     */
    public <E extends Exception> boolean once(OnceKey key, Task<E> task) throws E {
        return inSpringTransaction(store, task, work -> joinOrOpen(key, task.getClass(), work));
    }

    /** Passes the task to a function that runs it in a transaction, and translates the errors of the inbox's SQL. */
    static <E extends Exception> boolean inSpringTransaction(Store store, Task<E> task, Job.Commit commit) throws E {
        if (!(store instanceof SpringStore spring)) {
            throw new IllegalStateException(
                "without a SpringStore, the task cannot find the transaction: pass a task that takes the connection");
        }
        var tasksError = new AtomicReference<Exception>();
        try {
            return commit.run(connection -> {
                try {
                    task.run();
                } catch (Exception error) {
                    tasksError.set(error);
                    throw error;
                }
            });
        } catch (SQLException error) {
            throw error == tasksError.get() ? Inbox.<E>rethrow(error) : spring.translate(error);
        } catch (Exception error) {
            throw Inbox.<E>rethrow(error);
        }
    }

    /** Like {@link #once(OnceKey, Task)}, for any store. A plain {@link Store} opens a new transaction. */
    public <E extends Exception> boolean once(OnceKey key, JdbcTask<E> task) throws E, SQLException {
        return joinOrOpen(key, task.getClass(), task);
    }

    /**
     * Joins the connection's transaction. After an exception, it has rolled back the marker and the task's changes. If
     * the database has ended the transaction, as MySQL does at a deadlock, it closes the connection.
     */
    public <E extends Exception> boolean once(Connection connection, OnceKey key, JdbcTask<E> task)
            throws E, SQLException {
        if (connection.getAutoCommit()) {
            throw new IllegalStateException("call once() with an open transaction, or without a connection");
        }
        noteCaller(key.text, task.getClass());
        return runOnce(new Savepoints(connection), true, key, task);
    }

    private <E extends Exception> boolean joinOrOpen(OnceKey key, Class<?> caller, JdbcTask<E> task)
            throws E, SQLException {
        noteCaller(key.text, caller);
        boolean isJoined = store.isInTransaction();
        if (!isJoined && store instanceof SpringStore spring && spring.isInForeignTransaction()) {
            warnings.warn("consumer %s: once() was called in a transaction of another DataSource, whose changes do not "
                + "commit with the marker: give the inbox a store on that DataSource", name);
        }
        return runOnce(isJoined ? store::inCurrentTransaction : store::inTransaction, isJoined, key, task);
    }

    private void noteCaller(String key, Class<?> task) {
        callers.collision(key, task).ifPresent(tasks -> warnings.warn("consumer %s: once() got the same key with two "
            + "functions, %s, so only one of them runs: name the operation in each key, or call once() in one shared "
            + "method", name, tasks));
    }

    private <E extends Exception> boolean runOnce(Store.Transactions transactions, boolean isJoined, OnceKey key,
            JdbcTask<E> task) throws E {
        try {
            return transactions.run(connection -> {
                String fingerprint =
                    key.values == null ? null : Json.sha256(Json.canonical(Json.parse(store.write(key.values))));
                var marker =
                    new Marker(name, Key.check(key.text), checkId(key.eventId), fingerprint, null, false, null);
                try {
                    return hasRun(markers.apply(connection, marker, isJoined, () -> guard(connection, "once()", task)));
                } catch (Exception error) {
                    if (listenerFailures != null) {
                        listenerFailures.record(connection, marker, error);
                    }
                    throw error;
                }
            });
        } catch (Exception error) {
            throw Inbox.<E>rethrow(error);
        }
    }

    void storeListenerFailures() {
        listenerFailures = new ListenerFailures(name, store, options.storesErrorMessages);
    }

    /** The compiler cannot see that only the declared exceptions pass through a transaction. */
    @SuppressWarnings("unchecked")
    static <E extends Exception> RuntimeException rethrow(Exception error) throws E {
        throw (E) error;
    }

    private void guard(Connection connection, String subject, JdbcTask<?> task) throws Exception {
        var guarded = new GuardedConnection(connection);
        try (guarded) {
            task.run(guarded.connection);
        }
        guarded.checkNothingWasRefused();
        // Spring's handlers find the transaction through their thread.
        if (!guarded.wasUsed() && !(store instanceof SpringStore) && !options.allowsUnusedTransactions) {
            warnings.warn("consumer %s: the handler of %s never used its transaction, so its changes do not commit "
                + "with the marker: use the connection that it receives, or declare this with "
                + "InboxOptions.allowingUnusedTransactions()", name, subject);
        }
    }

    Result receive(Delivery delivery) {
        Result result = hook == null || delivery.isSkipped() ? attempt(delivery) : attemptInHook(delivery);
        delivery.report(result);
        return result;
    }

    private Result attemptInHook(Delivery delivery) {
        var result = new AtomicReference<Result>();
        try {
            hook.around(delivery.message(), () -> result.set(attempt(delivery)));
            if (result.get() == null) {
                throw new IllegalStateException("the around hook returned without running the attempt");
            }
            return result.get();
        } catch (Exception error) {
            delivery.answer = null;
            if (error instanceof RejectException rejection) {
                return refuse(Outcome.REJECTED, rejection);
            } else if (error instanceof InterruptedException) {
                Thread.currentThread().interrupt();
            }
            var delay = error instanceof RetryLaterException later ? later.delay() : failures.delay(1);
            return new Result(Outcome.FAILED, delivery.describe("the around hook failed", error), error, delay);
        }
    }

    private Result attempt(Delivery delivery) {
        Result result;
        try {
            result = delivery.apply(store::inTransaction, false);
        } catch (Exception error) {
            result = delivery.judge(error);
        }
        if (result.action() != Action.RETRY) {
            failures.settle(delivery.type, delivery.failureKey(), result.outcome() == Outcome.APPLIED);
        }
        return result;
    }

    Store store() {
        return store;
    }

    String name() {
        return name;
    }

    boolean hasHook() {
        return hook != null;
    }

    Map<String, Registration<?>> registrations() {
        return Map.copyOf(handlers);
    }

    /** A message, and how far its transaction has come. */
    final class Delivery {
        private final String id;
        private final String type;
        private final byte[] body;
        private final Map<String, ?> headers;
        private final boolean pushed;
        private Marker marker;
        private boolean hasStarted;
        private boolean isDatabaseFailing;
        private String derivedKey;
        /** Null unless the inbox counts the runs of the type. */
        private Runner.Answer answer;
        private Duration workersTimeout;
        private Consumer<Exception> onFailure = error -> {};

        Delivery(String id, String type, byte[] body, Map<String, ?> headers, boolean pushed) {
            this.id = id == null || id.isEmpty() ? null : id;
            this.type = Objects.requireNonNullElse(type, "");
            this.body = Objects.requireNonNullElse(body, new byte[0]);
            this.headers = headers == null ? Map.of() : headers;
            this.pushed = pushed;
        }

        Result apply(Store.Transactions transactions, boolean isJoined) throws Exception {
            var registration = handlers.get(type);
            if (isSkipped()) {
                return new Result(Outcome.APPLIED, "skipped: the event type has no handler", null);
            } else if (registration == null) {
                throw new ExplainedException("there is no handler for the event type \"%.80s\"".formatted(type), null);
            }
            return apply(registration, transactions, isJoined);
        }

        private <T> Result apply(Registration<T> registration, Store.Transactions transactions, boolean isJoined)
                throws Exception {
            T payload = prepare(registration, readJson());
            if (pushed && (registration.isTask() || registration.options().limitsHandler())) {
                answer = new Runner<>(this, runs, registration, payload).push();
                return answer.result();
            } else if (registration.isTask()) {
                return isJoined ? rehearse(registration, payload, transactions) : refuseTask();
            } else if (registration.options().limitsHandler() && !isJoined) {
                warnings.warn("consumer %s: attempts, backoff and onGiveUp of %s apply only to pushes, so handle() "
                    + "ignores them", name, type);
            }

            var message = message();
            Claim claim = claim(transactions, isJoined, connection -> {
                hasStarted = true;
                guard(connection, guarded -> registration.handler().handle(guarded, payload, message));
            });
            return switch (claim) {
                case APPLIED -> new Result(Outcome.APPLIED, "", null);
                case DUPLICATE -> new Result(Outcome.DUPLICATE, "", null);
                case CONFLICT -> refuse(Outcome.CONFLICT, new ConflictException());
                case PARTLY_APPLIED -> refuse(Outcome.REJECTED, new PartlyAppliedException(null));
            };
        }

        /** Runs a task in a test's transaction, unless its key has a marker. */
        private <T> Result rehearse(Registration<T> registration, T payload, Store.Transactions transactions)
                throws Exception {
            Job.Commit commit = work -> hasRun(claim(transactions, true, connection -> {
                if (work != null) {
                    guard(connection, work);
                }
            }));
            var end = transactions.run(connection -> markers.exists(connection, marker))
                ? new Job.End(commit.run(null), null)
                : new Job(store, message(), derivedKey, commit).run(registration.task(), payload);
            return new Result(end.isApplied() ? Outcome.APPLIED : Outcome.DUPLICATE, "", end.late());
        }

        private Result refuseTask() {
            String reason = type + " is a task, which handle() cannot run: use the starter or an endpoint";
            return new Result(Outcome.FAILED, reason, new ExplainedException(reason, null), failures.delay(1));
        }

        private Claim claim(Store.Transactions transactions, boolean isJoined, JdbcTask<Exception> effect)
                throws Exception {
            return pushed && "queue".equals(headers.get("consign-source"))
                ? markers.applyFromQueue(marker, effect)
                : transactions.run(each -> markers.apply(each, marker, isJoined, () -> effect.run(each)));
        }

        /** Commits the effect with the marker in a new transaction. Returns false for a duplicate. */
        boolean commit(JdbcTask<Exception> effect) throws Exception {
            return hasRun(claim(store::inTransaction, false, effect));
        }

        void guard(Connection connection, JdbcTask<?> work) throws Exception {
            Inbox.this.guard(connection, type, work);
        }

        /** Runs work of another thread with the tenant that the hook selects for this message. */
        <T> T inHook(Callable<T> work) throws Exception {
            if (hook == null) {
                return work.call();
            }
            var future = new FutureTask<>(work);
            hook.around(message(), future);
            future.cancel(false); // if the hook has not run it
            try {
                return future.get();
            } catch (ExecutionException wrapper) {
                throw wrapper.getCause() instanceof Exception cause ? cause : wrapper;
            }
        }

        boolean acceptsMarkers() {
            try {
                markers.probe(consumer());
                return true;
            } catch (Exception outage) {
                return false;
            }
        }

        /** Adds the worker's timeout for the type, and what wants to see each failure. */
        void runInWorker(Duration timeout, Consumer<Exception> onFailure) {
            workersTimeout = timeout;
            this.onFailure = onFailure;
        }

        Duration timeout(RunOptions<?> ofType) {
            return ofType.timeout != null ? ofType.timeout : workersTimeout;
        }

        String describe(String what, Exception error) {
            return Reasons.describe(what, error, options.storesErrorMessages);
        }

        private void report(Result result) {
            if (answer != null && answer.late() != null) {
                error("it is applied, but its task has failed after job.finish()", answer.late());
                onFailure.accept(answer.late());
            } else if (result.action() != Action.ACK) {
                boolean isFailure = !(result.error() instanceof RetryLaterException);
                boolean isError = answer != null ? answer.isError()
                    : pushed && isFailure && (result.action() == Action.REJECT || message().isFirstOrLastPush());
                String advice = pushed ? "" : "; it must not be acknowledged, so in a listener call once()";
                log(isError ? Level.ERROR : Level.WARNING, result.action() + " ", result.reason() + advice,
                    result.error());
                if (isFailure) {
                    onFailure.accept(result.error());
                }
            }
        }

        void warn(String text, Throwable error) {
            log(Level.WARNING, "", text, error);
        }

        void error(String text, Throwable error) {
            log(Level.ERROR, "", text, error);
        }

        private void log(Level level, String action, String text, Throwable error) {
            String line = "consumer %s: %smessage %.80s of the type %.80s: %s";
            LOG.log(level, line.formatted(name, action, pushed ? message().traceableId() : id, type, text), error);
        }

        Store store() {
            return store;
        }

        Marker marker() {
            return marker;
        }

        /** Returns the idempotency key for the first run of the business key. */
        String derivedKey() {
            return derivedKey;
        }

        Runner.Answer answer() {
            return answer;
        }

        /** Returns the business key, or null if the message has none. */
        String key() {
            return marker == null ? null : marker.key();
        }

        boolean isDatabaseFailing() {
            return isDatabaseFailing;
        }

        private <T> T prepare(Registration<T> registration, String json) {
            Object tree = Json.parse(json);
            var identity = registration.key().identify(id, type, tree);
            String outbox = message().headers().get("consign-outbox");
            String fingerprint = Key.toStore(identity, outbox);
            String ownId = pushed ? message().headers().get("consign-event-id") : null;
            marker = new Marker(consumer(), identity.key(), id, fingerprint, identity.typed(), pushed, ownId);
            if (registration.isTask() || registration.options().limitsHandler()) {
                derivedKey = Job.deriveIdempotencyKey(name, identity.key(), Key.withOutbox(identity, outbox));
            }
            if (registration.key().lacksFingerprint(tree)) {
                warnings.warn("consumer %s: a payload of %s has none of the fingerprint's names %s, so a conflict "
                    + "would pass as a duplicate: correct the names, or declare this with "
                    + "Key.withOptionalFingerprint()", name, type, registration.key().fingerprint);
            }
            return store.codec.read(json, registration.payloadType());
        }

        private boolean isSkipped() {
            return options.skipsUnknownTypes && !handlers.containsKey(type);
        }

        Message message() {
            var texts = new HashMap<String, String>();
            headers.forEach((header, value) -> {
                if (header != null && value != null) {
                    String text = value instanceof byte[] bytes ? new String(bytes, UTF_8) : value.toString();
                    texts.put(header.toLowerCase(Locale.ROOT), text);
                }
            });
            return new Message(id, type, Map.copyOf(texts));
        }

        private String readJson() {
            if (body.length > Store.PAYLOAD_BYTES_MAX) {
                throw new RejectException(
                    "the payload has " + body.length + " bytes, but the limit is " + Store.PAYLOAD_BYTES_MAX);
            }
            checkId(id);
            try {
                return UTF_8.newDecoder().decode(ByteBuffer.wrap(body)).toString().replaceFirst("^\uFEFF", "");
            } catch (CharacterCodingException error) {
                throw new RejectException(Json.INVALID, error);
            }
        }

        private Result judge(Exception error) {
            if (error instanceof InterruptedException) {
                Thread.currentThread().interrupt();
            }
            var found = Found.NONE;
            Exception outage = null;
            boolean isDecided = error instanceof RejectException || error instanceof RetryLaterException;
            try {
                found = hasStarted ? markers.find(marker) : Found.NONE;
                // consign counts the attempts of a pushed message, unless the answer says that the database is failing.
                if (found == Found.NONE && !isDecided && !(pushed && hasStarted)) {
                    markers.probe(consumer());
                }
            } catch (Exception probeError) {
                outage = probeError;
            }
            if (found == Found.PROVISIONAL) {
                return refuse(Outcome.REJECTED, new PartlyAppliedException(error));
            } else if (error instanceof ConflictException conflict && !hasStarted) {
                return refuse(Outcome.CONFLICT, conflict);
            } else if (error instanceof RejectException rejection) {
                return refuse(Outcome.REJECTED, rejection);
            } else if (error instanceof RetryLaterException later) {
                return new Result(Outcome.FAILED, later.getMessage(), error, later.delay());
            }
            String reason = describe(hasStarted ? "the handler failed" : "the transaction failed", error);
            if (outage != null) {
                isDatabaseFailing = true;
                reason += ", and the database is failing (" + Reasons.kind(outage) + ")";
            }
            // With a final marker, as after a lost COMMIT, the next attempt is a duplicate.
            if (outage != null || pushed || found == Found.FINAL || Thread.currentThread().isInterrupted()) {
                return new Result(Outcome.FAILED, reason, error, failures.delay(1));
            }
            var verdict = failures.count(type, failureKey(), error);
            if (verdict.retryAfter() == null) {
                return new Result(Outcome.REJECTED, reason + ", " + options.attemptsMax + " times", error);
            } else if (verdict.isShared()) {
                reason += "; the failure is shared with another message of this type, so this one is not rejected";
            }
            return new Result(Outcome.FAILED, reason, error, verdict.retryAfter());
        }

        private String consumer() {
            return pushed ? name + Markers.PUSHED_SUFFIX : name;
        }

        /** A message without a handler has no business key. No business key has a NUL. */
        private String failureKey() {
            return marker != null ? marker.key() : "\0" + (id != null ? Json.sha256(id) : Arrays.hashCode(body));
        }
    }

    private static String checkId(String id) {
        if (id != null && (id.getBytes(UTF_8).length > MESSAGE_ID_BYTES_MAX || id.contains("\0"))) {
            throw new RejectException(
                "the message id is not text of up to " + MESSAGE_ID_BYTES_MAX + " bytes without NUL");
        }
        return id;
    }

    private static Result refuse(Outcome outcome, RejectException error) {
        return new Result(outcome, error.getMessage(), error);
    }

    private static boolean hasRun(Claim claim) {
        return switch (claim) {
            case APPLIED -> true;
            case DUPLICATE -> false;
            case CONFLICT -> throw new ConflictException();
            case PARTLY_APPLIED -> throw new PartlyAppliedException(null);
        };
    }
}
