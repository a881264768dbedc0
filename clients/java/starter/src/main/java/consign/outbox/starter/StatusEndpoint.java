package consign.outbox.starter;

import static java.nio.charset.StandardCharsets.UTF_8;

import consign.outbox.StarterSupport;
import java.io.IOException;
import java.lang.ProcessBuilder.Redirect;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.springframework.boot.actuate.endpoint.annotation.Endpoint;
import org.springframework.boot.actuate.endpoint.annotation.ReadOperation;

/** Actuator's endpoint "consign": the relay's state, and the backlog and problems of {@code consign status --json}. */
@Endpoint(id = "consign")
public final class StatusEndpoint {
    private final ConsignRelay relay;

    StatusEndpoint(ConsignRelay relay) {
        this.relay = relay;
    }

    /** Requests take turns, because each starts a process that connects to the database and the broker. */
    @ReadOperation
    public synchronized Map<String, Object> read() throws IOException {
        var state = relay.state();
        var answer = new LinkedHashMap<String, Object>(Map.of("relay", state.status()));
        answer.putAll(state.details());
        if (relay.setup() != null) {
            var process = relay.setup().command(List.of("status", "--json")).redirectError(Redirect.DISCARD).start();
            process.getOutputStream().close();
            try (var output = process.getInputStream()) {
                Object status = StarterSupport.parseJson(new String(output.readAllBytes(), UTF_8));
                answer.put("status", status != null ? status
                    : Map.of("error", "the command has failed: run `" + OperatorCommand.describe() + " status`"));
            }
        }
        return answer;
    }
}
