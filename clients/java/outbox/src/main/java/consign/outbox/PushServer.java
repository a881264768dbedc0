package consign.outbox;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import consign.outbox.PushEndpoint.Reply;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.security.SecureRandom;
import java.time.Duration;
import java.util.Base64;
import java.util.HashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.function.BiConsumer;
import java.util.function.Function;

/** Serves an inbox on a free loopback port, for the starter's child process. It is no API for applications. */
public final class PushServer implements AutoCloseable {
    private static final int SECRET_BYTES = 32;
    /** A worker may run this many handlers, whose connections can all open at once. */
    private static final int BACKLOG = 1000;
    private static final String STUCK = "earlier handlers of this event type are stuck: restart the application";
    private static final System.Logger LOG = System.getLogger(Inbox.class.getName());

    private final String secret;
    private final PushEndpoint endpoint;
    private final HttpServer server;
    private final ExecutorService threads = Executors.newCachedThreadPool(work -> {
        var thread = new Thread(work, "consign-handler");
        thread.setDaemon(true);
        return thread;
    });
    private volatile RunningHandlers handlers;

    /** Opens the port first, because the config that limits the handlers has its URL. */
    public PushServer(Inbox inbox) throws IOException {
        byte[] bytes = new byte[SECRET_BYTES];
        new SecureRandom().nextBytes(bytes);
        secret = "whsec_" + Base64.getEncoder().encodeToString(bytes);
        endpoint = new PushEndpoint(inbox, secret);
        server = HttpServer.create(new InetSocketAddress(InetAddress.getByName("127.0.0.1"), 0), BACKLOG);
        server.setExecutor(threads);
        server.start();
    }

    public String url() {
        return "http://127.0.0.1:" + server.getAddress().getPort() + "/";
    }

    public String secret() {
        return secret;
    }

    /** {@code onFailure} gets the event's id and the error of each failed attempt. */
    public void serve(int concurrency, Function<String, Duration> timeouts, BiConsumer<String, Throwable> onFailure) {
        handlers = new RunningHandlers(concurrency);
        server.createContext("/", exchange -> {
            try (exchange) {
                var headers = new HashMap<String, String>();
                exchange.getRequestHeaders().forEach((name, values) -> headers.put(name, values.get(0)));
                send(exchange, endpoint.respond(headers, exchange.getRequestBody(),
                    delivery -> admit(delivery, timeouts.apply(delivery.message().type()), onFailure)));
            }
        });
    }

    /** Returns whether every slot has a handler or task that is past its timeout. */
    public boolean isStuck() {
        return handlers != null && handlers.isStuck();
    }

    /** Returns false if a handler is still running after the limit. */
    public boolean awaitIdle(Duration limit) throws InterruptedException {
        return handlers == null || handlers.awaitIdle(limit);
    }

    @Override
    public void close() {
        server.stop(0);
        threads.shutdown();
    }

    private Reply admit(Inbox.Delivery delivery, Duration timeout, BiConsumer<String, Throwable> onFailure) {
        try (var slot = handlers.admit(delivery.message().type(), timeout)) {
            if (slot == null) {
                // This answer pauses only its event type, and counts no attempt.
                var reply = new Reply(503, STUCK);
                reply.headers().put("Retry-After", "15");
                return reply;
            }
            delivery.runInWorker(timeout, error -> onFailure.accept(delivery.message().traceableId(), error));
            return endpoint.apply(delivery);
        } catch (Error error) {
            // A web server would log it. The JDK's server only closes the connection.
            LOG.log(Level.ERROR, "the handler of message " + delivery.message().traceableId() + " failed", error);
            onFailure.accept(delivery.message().traceableId(), error);
            var reply = new Reply(500, "the handler failed (" + error.getClass().getSimpleName() + ")");
            reply.headers().put("Consign-Result", "error");
            return reply;
        }
    }

    private static void send(HttpExchange exchange, Reply reply) throws IOException {
        reply.headers().forEach(exchange.getResponseHeaders()::set);
        byte[] body = reply.status() == 204 ? new byte[0] : reply.text().getBytes(UTF_8);
        exchange.sendResponseHeaders(reply.status(), body.length == 0 ? -1 : body.length);
        if (body.length > 0) {
            exchange.getResponseBody().write(body);
        }
    }
}
