package compare;

import java.io.IOException;
import java.lang.ProcessBuilder.Redirect;
import java.net.URISyntaxException;
import java.nio.file.Path;
import java.util.List;

/** Builds the programs in {@code xtask/compare/push}, and prepares their commands. */
final class GoPrograms {
    private static final String ADVICE = "this comparison needs Go 1.26 on the PATH";

    private GoPrograms() {}

    static void build() throws Exception {
        Main.progress("building the handler, the poller and the River client");
        go("build", "-buildvcs=false", "-o", "bin/", "./...");
        // CI does not download River, and so cannot vet its client or the poller.
        go("vet", "./...");
    }

    static ProcessBuilder command(String program, String... arguments) throws URISyntaxException {
        ProcessBuilder builder = new ProcessBuilder(folder().resolve("bin").resolve(program).toString());
        builder.command().addAll(List.of(arguments));
        // Variables such as PGOPTIONS and GOGC would change the results.
        builder.environment().clear();
        return builder.redirectError(Redirect.INHERIT);
    }

    private static void go(String... arguments) throws Exception {
        ProcessBuilder builder = new ProcessBuilder("go").directory(folder().toFile());
        builder.command().addAll(List.of(arguments));
        builder.environment().put("CGO_ENABLED", "0");
        try {
            Servers.run(builder, ADVICE);
        } catch (IOException error) {
            throw new IllegalStateException(error.getMessage() + "; " + ADVICE, error);
        }
    }

    /** Maven copies the Go module next to the classes. */
    private static Path folder() throws URISyntaxException {
        return Path.of(GoPrograms.class.getResource("/push/go.mod").toURI()).getParent();
    }
}
