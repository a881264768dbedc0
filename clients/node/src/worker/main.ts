// Makes a script the command for a worker: it runs the worker, prints its config, or runs a command of consign.
import type { Inbox } from "../inbox.js";
import { runWorker } from "../worker.js";
import { findBinary } from "./binary.js";
import { HELP, parseCommandLine, scriptCommand } from "./command-line.js";
import { deriveConfig } from "./config.js";
import { checkExit, FAILED, ReportedError, WorkerError } from "./error.js";
import { forAllTypes, type WorkerOptions } from "./options.js";
import { readSession } from "./session.js";
import { Setup } from "./setup.js";
import { STOP_SIGNALS } from "./signals.js";

const EXAMPLE_PUSH_URL = "http://127.0.0.1:8000/";

export async function main<Tx>(
  inbox: Inbox<Tx>,
  options: WorkerOptions,
  args: readonly string[],
): Promise<never> {
  let code = 0;
  try {
    await dispatch(inbox, options, args);
  } catch (error) {
    const isExpected = error instanceof WorkerError;
    if (!(error instanceof ReportedError)) console.error(isExpected ? `error: ${error.message}` : error);
    code = isExpected ? error.exitCode : FAILED;
  }

  // The application's pool would keep the process alive. exit() drops the output that a pipe has not taken yet.
  const unwritten = [process.stdout, process.stderr].filter((stream) => stream.writableLength > 0);
  for (const stream of unwritten) await new Promise((done) => stream.write("", done));
  process.exit(code);
}

async function dispatch<Tx>(
  inbox: Inbox<Tx>,
  options: WorkerOptions,
  args: readonly string[],
): Promise<unknown> {
  const action = parseCommandLine(args, options);
  switch (action.kind) {
    case "worker":
      return runWorker(inbox, action.options, scriptCommand());
    case "help":
      return process.stdout.write(`Usage: ${scriptCommand()} [OPTIONS | COMMAND ...]\n\n${HELP}`);
    case "config": {
      const place = { ...(await readSession(inbox.store, options)), endpoint: EXAMPLE_PUSH_URL };
      const { text } = await deriveConfig(findBinary(options.binary), inbox, forAllTypes(options), place);
      return process.stdout.write(text);
    }
    case "consign":
      return runCommand(await Setup.create(inbox, forAllTypes(options), scriptCommand()), args);
  }
}

/** The port stays open meanwhile, because `doctor` connects to it. */
async function runCommand(setup: Setup, args: readonly string[]): Promise<void> {
  for (const signal of STOP_SIGNALS) {
    process.on(signal, () => {
      // A terminal signals both processes, and consign counts the two signals as one. On Windows, kill() would
      // end consign without a graceful shutdown.
      if (process.platform !== "win32") child.process.kill(signal);
    });
  }
  const child = setup.start(args, { stdio: "inherit" });
  checkExit(args, await child.ended);
}
