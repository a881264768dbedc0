package consign.outbox;

import static java.nio.charset.StandardCharsets.UTF_8;

import consign.outbox.Result.Action;
import consign.outbox.Result.Outcome;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import tools.jackson.core.JacksonException;

/** An idempotent consumer: a message's marker commits together with its handler's change. It is thread-safe. */
public final class Inbox {
    static final String NOT_JSON = "the payload is not valid JSON in UTF-8";
    static final String BROKEN_TRANSACTION =
        "the transaction ended inside the handler: do not roll back or hide a database error";

    // consign's own marker for a pushed message has the consumer's name. Under that name, the handler would take
    // every request for a duplicate.
    private static final String PUSHED_SUFFIX = ":pushed";
    private static final int MESSAGE_ID_BYTES_MAX = 255;
    private static final int FAILURES_MAX = 5;
    private static final int FAILING_KEYS_MAX = 1000;
    private static final int CAUSES_MAX = 16;
    private static final Set<String> UNIQUE_VIOLATIONS = Set.of("23505", "1062");
    // A value or a constraint (SQLSTATE classes 22 and 23), an index row that is too large, or a trigger's error.
    // MySQL and MariaDB are matched by number, because their SQLSTATE is often the general HY000.
    private static final Pattern REFUSAL = Pattern.compile(
        "22...|23...|54000|P0001|1048|1062|1264|1265|1292|1366|1406|1451|1452|1644|1690|3140|3819|4025");
    private static final String INSERT_MARKER =
        "INSERT INTO @consumed_operation (consumer_name, business_key, event_id, fingerprint) VALUES (?, ?, ?, ?)";
    private static final String SELECT_MARKER =
        "SELECT fingerprint FROM @consumed_operation WHERE consumer_name = ? AND business_key = ?";
    private static final System.Logger LOG = System.getLogger(Inbox.class.getName());

    /** Makes the business change on the connection. It must not commit, roll back or close it. */
    @FunctionalInterface
    public interface Handler<T> {
        void handle(Connection connection, T payload) throws Exception;
    }

    private record Registration<T>(Class<T> payloadType, Key key, Handler<? super T> handler) {}

    private final String name;
    private final Store store;
    private final Map<String, Registration<?>> handlers = new ConcurrentHashMap<>();
    private final Map<String, Integer> failures = new LinkedHashMap<>();

    /** Takes the name of the {@code [[consumer]]} in consign's config, which has up to 57 characters. */
    public Inbox(String name, Store store) {
        Event.checkLength("the consumer's name", Objects.requireNonNull(name), 64 - PUSHED_SUFFIX.length());
        this.name = name;
        this.store = Objects.requireNonNull(store, "store");
    }

    /** Registers the handler of one event type. A message is rejected if Jackson cannot read it as that class. */
    public <T> Inbox on(String eventType, Class<T> payloadType, Key key, Handler<? super T> handler) {
        if (handlers.putIfAbsent(eventType, new Registration<>(payloadType, key, handler)) != null) {
            throw new IllegalStateException("consumer " + name + " already has a handler for " + eventType);
        }
        return this;
    }

    /** Applies a message from your own broker loop. The id and the type may be null. */
    public Result handle(String messageId, String eventType, byte[] body) {
        return receive(messageId, eventType, body, false);
    }

    Result receive(String messageId, String eventType, byte[] body, boolean pushed) {
        var delivery = new Delivery(messageId, eventType, body, pushed);
        Result result;
        try {
            result = delivery.apply(store::inTransaction);
        } catch (Exception error) {
            result = delivery.judge(error);
        }
        if (result.action() != Action.RETRY) {
            synchronized (failures) {
                failures.remove(delivery.key);
            }
        }
        if (result.action() != Action.ACK) {
            String line = "consumer %s: %s message %.80s: %s";
            LOG.log(Level.WARNING, line.formatted(name, result.action(), messageId, result.reason()), result.error());
        }
        return result;
    }

    Store store() {
        return store;
    }

    private int countFailure(String key) {
        synchronized (failures) {
            if (!failures.containsKey(key) && failures.size() >= FAILING_KEYS_MAX) {
                failures.remove(failures.keySet().iterator().next());
            }
            return failures.merge(key, 1, Integer::sum);
        }
    }

    private static Stream<SQLException> sqlCauses(Throwable error) {
        return Stream.iterate(error, Objects::nonNull, Throwable::getCause).limit(CAUSES_MAX)
            .filter(SQLException.class::isInstance).map(SQLException.class::cast);
    }

    /** Returns PostgreSQL's SQLSTATE or MySQL's error number, from the error or one of its causes, or "". */
    private static String databaseCode(Throwable error) {
        return sqlCauses(error)
            .map(cause -> cause.getErrorCode() > 0 ? String.valueOf(cause.getErrorCode()) : cause.getSQLState())
            .filter(Objects::nonNull).findFirst().orElse("");
    }

    /** A message, and how far its transaction has come. */
    final class Delivery {
        private final String id;
        private final String type;
        private final byte[] body;
        private final boolean pushed;
        private String key;
        private boolean hasStarted;

        Delivery(String id, String type, byte[] body, boolean pushed) {
            this.id = id == null || id.isEmpty() ? null : id;
            this.type = Objects.requireNonNullElse(type, "");
            this.body = Objects.requireNonNullElse(body, new byte[0]);
            this.pushed = pushed;
        }

        Result apply(Store.Transactions transactions) throws Exception {
            var registration = handlers.get(type);
            if (registration == null) {
                throw new RejectException("there is no handler for the event type \"%.80s\"".formatted(type));
            }
            return apply(transactions, registration, readJson());
        }

        private <T> Result apply(Store.Transactions transactions, Registration<T> registration, String json)
                throws Exception {
            var identity = registration.key().identify(id, type, json);
            key = identity.key();
            T payload;
            try {
                payload = store.options.mapper().readValue(json, registration.payloadType());
            } catch (JacksonException error) {
                throw new RejectException("the payload is invalid for the handler", error);
            }
            String consumer = pushed ? name + PUSHED_SUFFIX : name;
            Store.Work<List<String>> readMarker = connection -> store.query(connection, SELECT_MARKER, consumer, key);
            try {
                return transactions.run(connection -> {
                    store.query(connection, INSERT_MARKER, consumer, key, id, identity.fingerprint());
                    hasStarted = true;
                    registration.handler().handle(connection, payload);
                    checkMarker(readMarker, connection);
                    return new Result(Outcome.APPLIED, "", null);
                });
            } catch (Exception error) {
                if (hasStarted || !UNIQUE_VIOLATIONS.contains(databaseCode(error))) {
                    throw error;
                }
            }
            var markers = transactions.run(readMarker);
            if (markers.isEmpty()) {
                throw new IllegalStateException("the marker was deleted while it was being read");
            }
            if (identity.fingerprint() == null || identity.fingerprint().equals(markers.get(0))) {
                return new Result(Outcome.DUPLICATE, "", null);
            }
            String reason = "the business key was already applied with other content";
            return new Result(Outcome.CONFLICT, reason, new RejectException(reason));
        }

        private String readJson() {
            if (body.length > Store.PAYLOAD_BYTES_MAX) {
                throw new RejectException(
                    "the payload has " + body.length + " bytes, but the limit is " + Store.PAYLOAD_BYTES_MAX);
            }
            if (id != null && (id.getBytes(UTF_8).length > MESSAGE_ID_BYTES_MAX || id.contains("\0"))) {
                throw new RejectException(
                    "the message id is not text of up to " + MESSAGE_ID_BYTES_MAX + " bytes without NUL");
            }
            try {
                return UTF_8.newDecoder().decode(ByteBuffer.wrap(body)).toString().replaceFirst("^\uFEFF", "");
            } catch (CharacterCodingException error) {
                throw new RejectException(NOT_JSON, error);
            }
        }

        // After an error that the handler caught, COMMIT can report success for a rolled-back transaction.
        private void checkMarker(Store.Work<List<String>> readMarker, Connection connection) throws Exception {
            try {
                if (readMarker.run(connection).isEmpty()) {
                    throw new IllegalStateException(BROKEN_TRANSACTION);
                }
            } catch (SQLException error) { // not as the cause, or judge() would take it for an outage
                throw new IllegalStateException(BROKEN_TRANSACTION + " (" + error.getMessage() + ")");
            }
        }

        private Result judge(Exception error) {
            String code = databaseCode(error);
            String kind = error.getClass().getSimpleName();
            if (error instanceof InterruptedException) {
                Thread.currentThread().interrupt();
            }
            if (error instanceof RejectException) {
                return new Result(Outcome.REJECTED, error.getMessage(), error);
            } else if (hasStarted && REFUSAL.matcher(code).matches()) {
                return new Result(Outcome.REJECTED, "the database refused the change (error " + code + ")", error);
            } else if (!hasStarted || sqlCauses(error).findAny().isPresent()
                    || Thread.currentThread().isInterrupted()) {
                // After a lost COMMIT, Spring reports only the pool's "connection is closed", which has no code.
                String reason = "the transaction failed (" + (code.isEmpty() ? kind : code) + ")";
                return new Result(Outcome.FAILED, reason, error);
            }
            String reason = "the handler failed (" + kind + ")";
            // consign counts the attempts of a pushed message.
            return pushed || countFailure(key) < FAILURES_MAX
                ? new Result(Outcome.FAILED, reason, error)
                : new Result(Outcome.REJECTED, reason + " " + FAILURES_MAX + " times", error);
        }
    }
}
