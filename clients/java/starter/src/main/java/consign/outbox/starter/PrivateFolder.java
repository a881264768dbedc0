package consign.outbox.starter;

import static java.nio.file.LinkOption.NOFOLLOW_LINKS;

import java.io.IOException;
import java.nio.file.FileAlreadyExistsException;
import java.nio.file.FileSystems;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.attribute.PosixFilePermission;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Set;
import org.springframework.util.FileSystemUtils;

/** A temporary folder that only the application's user can enter, for consign's config and keys. */
final class PrivateFolder implements AutoCloseable {
    static final String PREFIX = "consign-worker-";
    private static final Set<PosixFilePermission> OWNER_ONLY = PosixFilePermissions.fromString("rwx------");
    /** Windows gives each user a temporary directory of their own. */
    private static final boolean IS_POSIX = FileSystems.getDefault().supportedFileAttributeViews().contains("posix");

    private Path path;

    /** Creates the folder anew if a cleaner of temporary files has removed it. */
    synchronized Path path() throws IOException {
        if (path == null || !Files.isDirectory(path, NOFOLLOW_LINKS)) {
            path = Files.createTempDirectory(PREFIX).toAbsolutePath();
        }
        return path;
    }

    /** A process that reads the file meanwhile gets all of it. */
    synchronized Path write(String name, String content) throws IOException {
        // Only the owner can read a temporary file.
        Path partial = Files.writeString(Files.createTempFile(path(), "partial", null), content);
        return Files.move(partial, path.resolve(name), StandardCopyOption.ATOMIC_MOVE);
    }

    /**
     * Returns a folder that all applications of this user share, so that killed ones leave no copies of the binary. If
     * another user could write to it, this returns the private folder.
     */
    Path lasting() throws IOException {
        Path shared = path().resolveSibling("consign-" + System.getProperty("user.name").replaceAll("\\W", "_"));
        if (!IS_POSIX) {
            return Files.createDirectories(shared);
        }
        try {
            return Files.createDirectory(shared, PosixFilePermissions.asFileAttribute(OWNER_ONLY));
        } catch (FileAlreadyExistsException exists) {
            boolean isOwn = Files.isDirectory(shared, NOFOLLOW_LINKS)
                && Files.getOwner(shared, NOFOLLOW_LINKS).equals(Files.getOwner(path()))
                && Files.getPosixFilePermissions(shared, NOFOLLOW_LINKS).equals(OWNER_ONLY);
            return isOwn ? shared : path();
        }
    }

    @Override
    public synchronized void close() {
        if (path != null) {
            FileSystemUtils.deleteRecursively(path.toFile());
        }
    }
}
