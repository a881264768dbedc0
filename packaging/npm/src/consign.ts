#!/usr/bin/env node
// Runs the binary of this platform's package, and passes signals and the exit status through.

import { spawn } from "node:child_process";
import { constants } from "node:os";

const IS_WINDOWS = process.platform === "win32";
const SIGNALS: NodeJS.Signals[] = ["SIGINT", "SIGTERM", "SIGHUP", IS_WINDOWS ? "SIGBREAK" : "SIGQUIT"];
const PLATFORMS = "Binaries exist for Linux with glibc and for macOS, each on x64 and arm64, and for Windows on x64.";

/** A shell's exit code for a missing command. consign's own codes have other meanings. */
const NOT_FOUND = 127;

function fail(message: string): never {
  console.error(`consign: ${message}\n${PLATFORMS}`);
  process.exit(NOT_FOUND);
}

function findBinary(): string {
  const name = `consign-outbox-cli-${process.platform}-${process.arch}`;
  try {
    return require.resolve(`${name}/${IS_WINDOWS ? "consign.exe" : "consign"}`);
  } catch {
    return fail(
      `cannot find the package ${name}, which has the binary. ` +
        "Install your packages again on this machine, without --omit=optional.",
    );
  }
}

const binary = findBinary();

// The handlers come first, so that no signal can end this process and leave the binary running.
for (const signal of SIGNALS) {
  process.on(signal, () => {
    // A terminal signals both processes, and consign counts the two signals as one. On Windows, kill() would end
    // consign without a graceful shutdown.
    if (!IS_WINDOWS) child.kill(signal);
  });
}

const child = spawn(binary, process.argv.slice(2), { stdio: "inherit" });
child.on("error", (error) => fail(`cannot run ${binary}: ${error.message}`));

child.on("exit", (code, signal) => {
  if (signal === null) process.exit(code);

  // The code applies if Node ignores the signal, as it does with SIGPIPE.
  process.exitCode = 128 + constants.signals[signal];
  process.removeAllListeners(signal);
  process.kill(process.pid, signal);
});
