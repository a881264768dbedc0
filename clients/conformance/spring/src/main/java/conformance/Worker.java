package conformance;

import static java.nio.file.StandardOpenOption.APPEND;
import static java.nio.file.StandardOpenOption.CREATE;

import consign.outbox.Codec;
import consign.outbox.Event;
import consign.outbox.Inbox;
import consign.outbox.Job;
import consign.outbox.Key;
import consign.outbox.RejectException;
import consign.outbox.RetryLaterException;
import consign.outbox.RunOptions;
import consign.outbox.SpringStore;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.logging.Handler;
import java.util.logging.Level;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.jdbc.core.JdbcTemplate;

/** Registers the handlers and tasks of the variable HANDLERS, which follow the instructions in each payload. */
final class Worker {
    /** java.util.logging forgets a logger without a reference. */
    private static final Logger LOG = Logger.getLogger("consign.outbox");

    static final class ProviderError extends Exception {
        private static final long serialVersionUID = 1L;

        ProviderError() {
            super("card 4242 was declined");
        }
    }

    static final class Payload extends HashMap<String, Object> {
        private static final long serialVersionUID = 1L;
    }

    private final SpringStore store;
    private final JdbcTemplate jdbc;
    private final Codec codec;

    Worker(ObjectProvider<Inbox> inbox, SpringStore store, JdbcTemplate jdbc, Codec codec) {
        this.store = store;
        this.jdbc = jdbc;
        this.codec = codec;
        LOG.addHandler(new LogFile());
        Application.readJson("HANDLERS")
            .forEach((type, settings) -> register(inbox.getObject(), type, (Map<?, ?>) settings));
    }

    private void register(Inbox inbox, String type, Map<?, ?> settings) {
        var key = Key.of(settings.get("key") instanceof String template ? template : "{event_id}");
        key = settings.get("fingerprint") instanceof List<?> names
            ? key.withFingerprint(names.stream().map(String::valueOf).toArray(String[]::new)) : key;
        key = settings.containsKey("shared_key") ? key.shared() : key;

        if (settings.containsKey("task")) {
            inbox.task(type, Payload.class, key, readOptions(settings), (payload, job) -> {
                execute(payload.get("before"));
                callProvider(payload, Map.of("attempt", job.attempt(), "idempotency_key", job.idempotencyKey()), job);
                if (payload.get("sql") != null) {
                    job.finish(() -> write(payload));
                }
            });
        } else {
            inbox.onMessage(type, Payload.class, key, readOptions(settings), (connection, payload, message) -> {
                callProvider(payload, Map.of("attempt", message.attempt()), null);
                write(payload);
            });
        }
    }

    private RunOptions<Payload> readOptions(Map<?, ?> settings) {
        RunOptions<Payload> options = RunOptions.defaults();
        if (settings.get("attempts") instanceof Integer attempts) {
            options = options.withAttempts(attempts);
        }
        if (settings.get("timeout_seconds") instanceof Integer seconds) {
            options = options.withTimeout(Duration.ofSeconds(seconds));
        }
        if (settings.get("backoff_seconds") instanceof List<?> all) {
            options =
                options.withBackoff(runs -> Duration.ofSeconds((Integer) all.get(Math.min(runs, all.size()) - 1)));
        }
        options = settings.containsKey("on_give_up") ? options.withOnGiveUp(callback("give up")) : options;
        return settings.containsKey("on_unknown_outcome") ? options.withOnUnknownOutcome(callback("unknown")) : options;
    }

    private RunOptions.Callback<Payload> callback(String name) {
        return (connection, payload, error) -> execute(((List<?>) payload.get("give_up_sql")).stream()
            .map(sql -> ((String) sql).replace("{callback}", name).replace("{error}", error.getClass().getSimpleName()))
            .toList());
    }

    private void callProvider(Payload payload, Map<String, Object> call, Job job) throws Exception {
        append(payload.get("started"), ProcessHandle.current().pid());
        append(payload.get("calls"), call);
        if (payload.get("stopped") instanceof String file && job != null && job.awaitStop(Duration.ofHours(1))) {
            Files.writeString(Path.of(file), "");
        }
        while (payload.get("wait_for") instanceof String file && !Files.exists(Path.of(file))) {
            Thread.sleep(20);
        }

        if (payload.get("retry_until") instanceof String file && !Files.exists(Path.of(file))) {
            throw new RetryLaterException(Duration.ofSeconds(1));
        } else if (payload.get("fail") instanceof Integer last && (Integer) call.get("attempt") <= last) {
            throw new ProviderError();
        } else if (payload.containsKey("reject")) {
            throw new RejectException("rejected on request");
        }
    }

    private void write(Payload payload) {
        execute(payload.get("sql"));
        if (payload.get("emit") instanceof String type) {
            store.emit(Event.of(type, Map.of()));
        }
    }

    private void execute(Object statements) {
        if (statements instanceof List<?> list) {
            list.forEach(sql -> jdbc.execute((String) sql));
        }
    }

    private void append(Object file, Object value) throws IOException {
        if (file instanceof String name) {
            Files.writeString(Path.of(name), codec.write(value) + "\n", CREATE, APPEND);
        }
    }

    private final class LogFile extends Handler {
        @Override
        public void publish(LogRecord record) {
            var entry = new HashMap<String, Object>(Map.of("text", record.getMessage()));
            entry.put("level", record.getLevel() == Level.SEVERE ? "error" : "warning");
            entry.put("exception", record.getThrown() == null ? null : record.getThrown().getClass().getSimpleName());
            try {
                append(System.getenv("LOG"), entry);
            } catch (IOException error) {
                throw new UncheckedIOException(error);
            }
        }

        @Override
        public void flush() {}

        @Override
        public void close() {}
    }
}
