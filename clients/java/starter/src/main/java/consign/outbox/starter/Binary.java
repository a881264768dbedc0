package consign.outbox.starter;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.nio.file.LinkOption.NOFOLLOW_LINKS;

import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.Locale;
import java.util.Objects;
import java.util.stream.Stream;
import org.springframework.core.io.ClassPathResource;

/** Finds consign's binary: in the property, in the artifact for this platform, or on the PATH. */
final class Binary {
    private static final String SYSTEM = System.getProperty("os.name").toLowerCase(Locale.ROOT);
    private static final String PROGRAM = SYSTEM.startsWith("windows") ? "consign.exe" : "consign";
    /** The artifact's classifier. packaging/wrap.sh has the same names, which are those of os-maven-plugin. */
    private static final String PLATFORM = SYSTEM.replaceFirst("^mac.*", "osx").replaceFirst(" .*", "") + "-"
        + System.getProperty("os.arch").replace("amd64", "x86_64").replace("aarch64", "aarch_64");
    private static final String RESOURCES = "META-INF/consign/" + PLATFORM + "/";

    private Binary() {}

    /** Call this before each start, because a cleaner of temporary files may have removed an unpacked binary. */
    static String find(String stated, PrivateFolder folder) throws IOException {
        if (stated != null) {
            return stated;
        }
        var checksum = new ClassPathResource(RESOURCES + "sha256");
        if (checksum.exists()) {
            return unpack(folder.lasting().resolve(checksum.getContentAsString(UTF_8).strip())).toString();
        }

        return Stream.of(Objects.requireNonNullElse(System.getenv("PATH"), "").split(File.pathSeparator))
            .filter(directory -> !directory.isEmpty()).map(directory -> new File(directory, PROGRAM))
            .filter(file -> file.isFile() && file.canExecute()).map(File::getAbsolutePath).findFirst()
            .orElseThrow(() -> RelayException.failure("cannot find the consign binary: add the dependency "
                + "consign:consign-outbox-cli with the classifier " + PLATFORM + ", put consign on the PATH, or set "
                + "the property consign.binary", null));
    }

    /** Several applications may do this at once, so the complete file appears in one step. */
    private static Path unpack(Path directory) throws IOException {
        Path binary = directory.resolve(PROGRAM);
        if (Files.isRegularFile(binary, NOFOLLOW_LINKS)) {
            return binary;
        }

        Path partial = Files.createTempFile(Files.createDirectories(directory), "partial", null);
        try (var input = new ClassPathResource(RESOURCES + PROGRAM).getInputStream()) {
            Files.copy(input, partial, StandardCopyOption.REPLACE_EXISTING);
            partial.toFile().setExecutable(true);
            Files.move(partial, binary, StandardCopyOption.ATOMIC_MOVE);
        } catch (IOException error) {
            Files.deleteIfExists(partial);
            // Windows cannot replace the file while the faster application runs it.
            if (!Files.isRegularFile(binary, NOFOLLOW_LINKS)) {
                throw error;
            }
        }
        return binary;
    }
}
