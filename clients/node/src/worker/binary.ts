// Finds consign's binary, and checks that it can be a worker's child.
import { execFile } from "node:child_process";
import { accessSync, constants, realpathSync, statSync } from "node:fs";
import { createRequire } from "node:module";
import { delimiter, resolve } from "node:path";
import { promisify } from "node:util";
import { WorkerError } from "./error.js";

const COMMAND_PACKAGE = "consign-outbox-cli";
const PROGRAM = process.platform === "win32" ? "consign.exe" : "consign";
/** The first release with `run --probe`. */
const VERSION_MIN = { major: 0, minor: 2 };
const VERSION_TIMEOUT_MS = 60_000;

export async function findBinary(given: string | undefined): Promise<string> {
  const binary = given || (findInCommandPackage() ?? findOnPath());
  if (!binary) {
    throw new WorkerError(
      `cannot find the consign binary: install the package ${COMMAND_PACKAGE} with its optional dependencies, ` +
        "or put consign on the PATH",
    );
  }
  const [major = NaN, minor = NaN] = await readVersion(binary);
  if (!(major > VERSION_MIN.major || (major === VERSION_MIN.major && minor >= VERSION_MIN.minor))) {
    throw new WorkerError(
      `the consign binary ${binary} is too old for the worker, or is another program: install the release of ` +
        "consign that this package belongs to",
    );
  }
  return binary;
}

/** The script may see packages that this file does not, as with a linked package. */
function findInCommandPackage(): string | undefined {
  const script = () => realpathSync(process.argv[1] ?? "");
  const from = (file: () => string) =>
    attempt(() => behindLauncher(createRequire(file()).resolve(`${COMMAND_PACKAGE}/package.json`)));
  return from(() => __filename) ?? from(script);
}

function findOnPath(): string | undefined {
  const folders = (process.env.PATH ?? "").split(delimiter).filter((folder) => folder);
  const found = folders.map((folder) => resolve(folder, PROGRAM)).find(isExecutable);
  if (!found || !realpathSync(found).endsWith(".js")) return found;
  // A global installation of the command package links to its launcher.
  return attempt(() => behindLauncher(realpathSync(found))) ?? found;
}

/**
 * Takes a file of the command package, and returns the binary that its launcher would start. The launcher cannot
 * pass on SIGKILL, so it must not stand between the worker and consign.
 */
function behindLauncher(file: string): string {
  return createRequire(file).resolve(`${COMMAND_PACKAGE}-${process.platform}-${process.arch}/${PROGRAM}`);
}

function isExecutable(file: string): boolean {
  const isFile = attempt(() => {
    accessSync(file, constants.X_OK);
    return statSync(file).isFile();
  });
  return isFile ?? false;
}

async function readVersion(binary: string): Promise<number[]> {
  try {
    const { stdout } = await promisify(execFile)(binary, ["version", "--json"], {
      timeout: VERSION_TIMEOUT_MS,
    });
    return (JSON.parse(stdout) as { version: string }).version.split(".").map(Number);
  } catch (error) {
    // An exit code is a number. A name such as EACCES means that the program did not start.
    const { code } = error as { code?: unknown };
    if (typeof code === "string") throw new WorkerError(`cannot run the consign binary ${binary}: ${code}`);
    return [];
  }
}

function attempt<T>(find: () => T): T | undefined {
  try {
    return find();
  } catch {
    return undefined;
  }
}
