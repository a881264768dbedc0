package consign.outbox;

import static java.nio.charset.StandardCharsets.UTF_8;

import org.springframework.web.servlet.function.RouterFunction;
import org.springframework.web.servlet.function.RouterFunctions;
import org.springframework.web.servlet.function.ServerResponse;

/** The {@link PushServlet} as a route of Spring MVC. */
public final class PushRoute {
    private PushRoute() {}

    /** Returns the route for POST requests to the path. Declare it as a bean. */
    public static RouterFunction<ServerResponse> of(String path, Inbox inbox, String secret) {
        var servlet = new PushServlet(inbox, secret);
        return RouterFunctions.route().POST(path, request -> {
            var reply = servlet.respond(request.servletRequest());
            return ServerResponse.status(reply.status()).header("Content-Type", PushServlet.CONTENT_TYPE)
                .body(reply.text().getBytes(UTF_8));
        }).build();
    }
}
