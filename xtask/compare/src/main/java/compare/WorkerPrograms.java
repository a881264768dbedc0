package compare;

import compare.Worker.Language;
import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;

/** Installs the programs of {@code xtask/compare/worker} with this checkout's client packages, as a user would. */
final class WorkerPrograms {
    private static final String ADVICE = "this comparison needs Python 3.11 with pip, and Node 20 with npm";

    /** The class path starts with {@code target/compare/classes}. */
    static final Path OUTPUT =
            Path.of(System.getProperty("java.class.path").split(File.pathSeparator)[0]).getParent();
    static final Path ROOT = OUTPUT.getParent().getParent();
    private static final Path FOLDER = OUTPUT.resolve("worker");
    private static final Path ENVIRONMENT = FOLDER.resolve("venv");
    private static final String PYTHON = ENVIRONMENT.resolve("bin/python").toString();

    private WorkerPrograms() {}

    static void install(Language language) throws Exception {
        String name = Options.name(language);
        Main.progress("installing clients/" + name + " and the job queues in " + FOLDER);
        Files.createDirectories(FOLDER);
        run(FOLDER, "cp", "-R", ROOT.resolve("xtask/compare/worker").resolve(name).toString(), ".");
        switch (language) {
            case PYTHON -> installPython(FOLDER.resolve(name));
            case NODE -> installNode(FOLDER.resolve(name));
        }
    }

    /** Returns the command of a program, whose name has no file extension. */
    static List<String> command(Language language, String program) {
        Path folder = FOLDER.resolve(Options.name(language));
        return switch (language) {
            case PYTHON -> List.of(PYTHON, folder.resolve(program + ".py").toString());
            case NODE -> List.of("node", folder.resolve(program + ".mjs").toString());
        };
    }

    private static void installPython(Path programs) throws Exception {
        Path requirements = programs.resolve("requirements.txt");
        Path installed = ENVIRONMENT.resolve("installed");
        if (!isCopy(installed, requirements) || !Files.exists(Path.of(PYTHON))) {
            run(FOLDER, "python3", "-m", "venv", "--clear", "--without-pip", ENVIRONMENT.toString());
            pipInstall("--requirement", requirements.toString());
            Files.copy(requirements, installed);
        }

        pipInstall("--force-reinstall", "--no-build-isolation", ROOT.resolve("clients/python").toString());
    }

    private static void installNode(Path programs) throws Exception {
        // The package is built in a copy, so that the checkout stays clean and no old file is packed.
        Path client = Files.createDirectories(FOLDER.resolve("node-client"));
        run(client, "rm", "-rf", "src", "dist", "packed");
        run(ROOT.resolve("clients/node"),
                "cp", "-R", "package.json", "package-lock.json", "tsconfig.json", "src", client.toString());
        installLocked(client);
        Path packed = Files.createDirectory(client.resolve("packed"));
        npm(client, "pack", "--pack-destination", packed.toString());

        installLocked(programs);
        run(programs, "rm", "-rf", "node_modules/consign-outbox");
        npm(programs, "install", "--no-save", "--ignore-scripts", packed.toFile().listFiles()[0].toString());
    }

    /** Installs the packages of a folder's lock file, unless the folder already has them. */
    private static void installLocked(Path folder) throws Exception {
        Path lock = folder.resolve("package-lock.json");
        Path installed = folder.resolve("node_modules/.installed");
        if (!isCopy(installed, lock)) {
            npm(folder, "ci", "--ignore-scripts");
            Files.copy(lock, installed);
        }
    }

    private static boolean isCopy(Path copy, Path original) throws IOException {
        return Files.exists(copy) && Files.mismatch(copy, original) < 0;
    }

    private static void pipInstall(String... arguments) throws Exception {
        run(FOLDER, List.of("python3", "-m", "pip", "--python", PYTHON, "install", "--quiet", "--no-deps"), arguments);
    }

    private static void npm(Path folder, String... arguments) throws Exception {
        run(folder, List.of("npm", "--no-audit", "--no-fund", "--prefer-offline", "--loglevel=error"), arguments);
    }

    private static void run(Path folder, String... words) throws Exception {
        run(folder, List.of(), words);
    }

    private static void run(Path folder, List<String> start, String... rest) throws Exception {
        List<String> words = new ArrayList<>(start);
        words.addAll(List.of(rest));
        try {
            Servers.run(new ProcessBuilder(words).directory(folder.toFile()), ADVICE);
        } catch (IOException error) {
            throw new IllegalStateException(error.getMessage() + "; " + ADVICE, error);
        }
    }
}
