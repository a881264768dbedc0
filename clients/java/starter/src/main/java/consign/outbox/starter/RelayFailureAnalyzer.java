package consign.outbox.starter;

import org.springframework.boot.diagnostics.AbstractFailureAnalyzer;
import org.springframework.boot.diagnostics.FailureAnalysis;

/** Makes Spring Boot print the message of a failed start in place of a stack trace. */
final class RelayFailureAnalyzer extends AbstractFailureAnalyzer<RelayException> {
    @Override
    protected FailureAnalysis analyze(Throwable failure, RelayException cause) {
        return new FailureAnalysis("consign cannot start: " + cause.getMessage(), null, cause);
    }
}
