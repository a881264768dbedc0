// A worker: the inbox's handlers in this process, and `consign run` as its child, which pushes to them.
//
// The child has its own session, so a terminal's Ctrl-C reaches only the worker. The child's standard input is a
// pipe. Any input starts the child's drain. If the worker is killed, the pipe ends, and the child exits at once.
import { randomBytes } from "node:crypto";
import type { Inbox } from "./inbox.js";
import { Scope } from "./scope.js";
import type { Logger } from "./warnings.js";
import { checkExit, WorkerError } from "./worker/error.js";
import {
  checkOptions,
  DEFAULT_CONCURRENCY,
  DEFAULT_TIMEOUT_MS,
  wholeSeconds,
  type WorkerOptions,
} from "./worker/options.js";
import { requireProbe } from "./worker/probe.js";
import type { PushServer } from "./worker/server.js";
import { Setup } from "./worker/setup.js";
import { StopSignals } from "./worker/signals.js";

/** A handler that outlasts the child's drain has already exceeded its timeout. */
const WAIT_AFTER_DRAIN_MS = 5000;

/** `command` is what an operator types before a command of consign. */
export async function runWorker<Tx>(
  inbox: Inbox<Tx>,
  options: WorkerOptions,
  command = "consign",
): Promise<void> {
  checkOptions(options);
  if (Scope.active(inbox.store.driver)) {
    throw new WorkerError(
      "the worker cannot start inside an open transaction, whose events it would not see: commit first",
    );
  }
  warnOfSmallPool(inbox, options.concurrency ?? DEFAULT_CONCURRENCY);

  const setup = await Setup.create(inbox, options, command);
  const signals = new StopSignals();
  try {
    if (options.createTables) await supervise(setup, ["migrate"], signals);
    if (!signals.received && inbox.hasOneDatabase) {
      const value = randomBytes(16).toString("hex");
      await supervise(setup, [...runArguments(options), `--probe=${value}`], signals);
      if (!signals.received) await Promise.race([requireProbe(inbox.store, value), signals.first]);
    }
    if (!signals.received) await supervise(setup, runArguments(options), signals);
    if (!signals.received && !options.untilIdle) {
      throw new WorkerError(
        "consign has stopped, although the worker was not asked to: start the worker again",
      );
    }
  } finally {
    setup.removeFiles();
    const waitMs = signals.received ? WAIT_AFTER_DRAIN_MS : (options.timeoutMs ?? DEFAULT_TIMEOUT_MS);
    await finishHandlers(setup.server, waitMs, signals, inbox.logger).finally(() => signals.close());
  }
}

function runArguments({ takeOver, untilIdle }: WorkerOptions): string[] {
  const args = ["run", "--worker"];
  if (takeOver) args.push("--take-over");
  if (untilIdle) args.push("--until-idle");
  if (untilIdle && untilIdle !== true) args.push(`--timeout=${wholeSeconds(untilIdle.timeoutMs)}s`);
  return args;
}

/** Runs consign until it exits, and throws unless it has succeeded. */
async function supervise(setup: Setup, args: string[], signals: StopSignals): Promise<void> {
  const child = setup.start(args, {
    stdio: ["pipe", "inherit", "inherit"],
    detached: true,
    windowsHide: true,
  });
  const input = child.process.stdin?.on("error", () => {}); // the child may have exited already
  void signals.first.then(() => input?.write("\n"));

  const end = await Promise.race([child.ended, signals.second]).catch(async (error: unknown) => {
    child.process.kill("SIGKILL");
    await child.ended;
    throw error;
  });
  // systemd signals all processes of a service, and a child that is still starting has no handler yet.
  if (end !== signals.received) checkExit(args, end);
}

async function finishHandlers(
  server: PushServer,
  waitMs: number,
  signals: StopSignals,
  logger: Logger,
): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const expired = new Promise((resolve) => (timer = setTimeout(resolve, waitMs)));
  await Promise.race([signals.second, server.close(), expired]).finally(() => clearTimeout(timer));

  if (server.isBusy)
    logger.warn("the worker stops with handlers still running: their events will be delivered again");
}

function warnOfSmallPool<Tx>(inbox: Inbox<Tx>, concurrency: number): void {
  const size = inbox.store.driver.describePool?.().size;
  if (size === undefined || size >= concurrency) return;
  inbox.logger.warn(
    `the worker runs ${concurrency} handlers at once, but the pool has at most ${size} connections, so handlers ` +
      "will wait for each other: enlarge the pool, or lower the option concurrency",
  );
}
