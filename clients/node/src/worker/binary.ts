// Finds consign's binary.
import { accessSync, constants, realpathSync, statSync } from "node:fs";
import { createRequire } from "node:module";
import { delimiter, resolve } from "node:path";
import { WorkerError } from "./error.js";

const COMMAND_PACKAGE = "consign-outbox-cli";
const PROGRAM = process.platform === "win32" ? "consign.exe" : "consign";

export function findBinary(given: string | undefined): string {
  const binary = given || (findInCommandPackage() ?? findOnPath());
  if (!binary) {
    throw new WorkerError(
      `cannot find the consign binary: install the package ${COMMAND_PACKAGE} with its optional dependencies, ` +
        "or put consign on the PATH",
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

function attempt<T>(find: () => T): T | undefined {
  try {
    return find();
  } catch {
    return undefined;
  }
}
