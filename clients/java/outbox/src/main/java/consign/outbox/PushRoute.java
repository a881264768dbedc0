package consign.outbox;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.InputStream;
import org.springframework.web.servlet.function.RouterFunction;
import org.springframework.web.servlet.function.RouterFunctions;
import org.springframework.web.servlet.function.ServerRequest;
import org.springframework.web.servlet.function.ServerResponse;

/** The {@link PushServlet} as a route of Spring MVC. */
public final class PushRoute {
    private PushRoute() {}

    /** Returns the route for POST requests to the path. Declare it as a bean. */
    public static RouterFunction<ServerResponse> of(String path, Inbox inbox, String secret) {
        var endpoint = new PushEndpoint(inbox, secret);
        return RouterFunctions.route().POST(path, request -> {
            var reply = endpoint.respond(request.headers().asHttpHeaders().toSingleValueMap(), body(request));
            var response = ServerResponse.status(reply.status());
            reply.headers().forEach(response::header);
            return response.body(reply.text().getBytes(UTF_8));
        }).build();
    }

    /** The servlet request is a javax.servlet class in Spring 5, and a jakarta.servlet class in later versions. */
    private static InputStream body(ServerRequest request) throws ReflectiveOperationException {
        var getter = ServerRequest.class.getMethod("servletRequest");
        return (InputStream) getter.getReturnType().getMethod("getInputStream").invoke(getter.invoke(request));
    }
}
