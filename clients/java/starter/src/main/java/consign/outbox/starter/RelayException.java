package consign.outbox.starter;

import org.springframework.boot.ExitCodeGenerator;

/** consign cannot start, or has not become idle. The message says what to do. */
public final class RelayException extends RuntimeException implements ExitCodeGenerator {
    private static final long serialVersionUID = 1L;
    static final int FAILED = 1;
    static final int INVALID_USAGE = 2;

    private final int exitCode;

    RelayException(String message, int exitCode, Throwable cause) {
        super(message, cause);
        this.exitCode = exitCode;
    }

    static RelayException usage(String message) {
        return new RelayException(message, INVALID_USAGE, null);
    }

    static RelayException failure(String message, Throwable cause) {
        return new RelayException(message, FAILED, cause);
    }

    /** Returns the code with which a command of consign exits in such a case. */
    @Override
    public int getExitCode() {
        return exitCode;
    }
}
