package conformance;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.sun.net.httpserver.HttpServer;
import consign.outbox.Codec;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.util.Map;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.core.env.Environment;

/** Shows Actuator's endpoints without a web server, which would double the time of a start. */
final class HealthPort {
    private final BeanFactory beans;

    HealthPort(BeanFactory beans, Environment environment, Codec codec) throws IOException {
        this.beans = beans;
        int port = environment.getRequiredProperty("health.port", Integer.class);
        var server = HttpServer.create(new InetSocketAddress("127.0.0.1", port), 0);
        server.createContext("/", exchange -> {
            try (exchange) {
                boolean isHealth = exchange.getRequestURI().getPath().equals("/health");
                byte[] body = codec.write(isHealth ? readHealth() : call(beans.getBean("consignEndpoint"), "read"))
                    .getBytes(UTF_8);
                exchange.sendResponseHeaders(200, body.length);
                exchange.getResponseBody().write(body);
            }
        });
        server.start();
    }

    /** The classes differ between Spring Boot 3 and 4. */
    private Object readHealth() {
        Object all = call(beans.getBean("healthEndpoint"), "health");
        Object own = ((Map<?, ?>) call(all, "getComponents")).get("consign");
        return Map.of("application", call(all, "getStatus").toString(), "consign", call(own, "getStatus").toString(),
            "details", call(own, "getDetails"));
    }

    private static Object call(Object target, String method) {
        try {
            return target.getClass().getMethod(method).invoke(target);
        } catch (ReflectiveOperationException error) {
            throw new IllegalStateException(error);
        }
    }
}
