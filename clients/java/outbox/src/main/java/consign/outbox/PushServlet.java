package consign.outbox;

import jakarta.servlet.http.HttpServlet;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.util.HashMap;

/** Receives the messages that consign pushes, and verifies their Standard Webhooks signature. */
public final class PushServlet extends HttpServlet {
    private static final long serialVersionUID = 1L;

    private final transient PushEndpoint endpoint;

    /** Takes the content of consign's signing key file, which starts with {@code whsec_}. */
    public PushServlet(Inbox inbox, String secret) {
        endpoint = new PushEndpoint(inbox, secret);
    }

    @Override
    protected void doPost(HttpServletRequest request, HttpServletResponse response) throws IOException {
        var headers = new HashMap<String, String>();
        request.getHeaderNames().asIterator().forEachRemaining(name -> headers.put(name, request.getHeader(name)));
        var reply = endpoint.respond(headers, request.getInputStream());
        response.setStatus(reply.status());
        reply.headers().forEach(response::setHeader);
        response.getWriter().write(reply.text());
    }
}
