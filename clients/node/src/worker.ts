// A worker: the inbox's handlers in this process, and `consign run` as its child, which pushes to them.
//
// The child has its own session, so a terminal's Ctrl-C reaches only the worker. The child's standard input is a
// pipe. Any input starts the child's drain. If the worker is killed, the pipe ends, and the child exits at once.
import { randomBytes } from "node:crypto";
import type { Inbox } from "./inbox.js";
import { Scope } from "./scope.js";
import type { Logger } from "./warnings.js";
import { checkExit, WorkerError } from "./worker/error.js";
import { serveHealth } from "./worker/health.js";
import { checkOptions, takesType, type WorkerOptions } from "./worker/options.js";
import { requireProbe } from "./worker/probe.js";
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
  checkOptions(options, (type) => inbox.registry.has(type));
  if (Scope.active(inbox.store.driver)) {
    throw new WorkerError(
      "the worker cannot start inside an open transaction, whose events it would not see: commit first",
    );
  }

  // The health port opens first, so that a probe does not kill a worker that waits for its database.
  let setup: Setup | undefined;
  const isStuck = () => setup?.handlers.isStuck ?? false;
  const closeHealth = options.healthPort === undefined ? undefined : await serveHealth(options.healthPort, isStuck);
  try {
    setup = await Setup.create(inbox, options, command);
    warnOfSmallPool(inbox, options, setup.config.concurrency);
    await runUntilStopped(inbox, options, setup);
  } finally {
    closeHealth?.();
  }
}

async function runUntilStopped<Tx>(inbox: Inbox<Tx>, options: WorkerOptions, setup: Setup): Promise<void> {
  const signals = new StopSignals();
  const exceptions: unknown[] = [];
  if (options.raiseErrors) {
    setup.handlers.onException = (error) => {
      exceptions.push(error);
      signals.stop();
    };
  }

  try {
    await runConsign(inbox, options, setup, signals);
  } catch (error) {
    // After a handler's exception, consign exits with the news that work is left.
    if (exceptions.length === 0) throw error;
  } finally {
    setup.removeFiles();
    await finishHandlers(setup, signals, inbox.logger).finally(() => signals.close());
  }
  if (exceptions.length > 0) throw exceptions[0];
}

async function runConsign<Tx>(
  inbox: Inbox<Tx>,
  options: WorkerOptions,
  setup: Setup,
  signals: StopSignals,
): Promise<void> {
  if (options.createTables) await supervise(setup, ["migrate"], signals);
  if (!signals.isStopping && inbox.hasOneDatabase) {
    const value = randomBytes(16).toString("hex");
    await supervise(setup, [...runArguments(options), `--probe=${value}`], signals);
    if (!signals.isStopping) await Promise.race([requireProbe(inbox.store, value), signals.first]);
  }

  if (!signals.isStopping) await supervise(setup, runArguments(options), signals);
  if (!signals.isStopping && !options.untilIdle) {
    throw new WorkerError("consign has stopped, although the worker was not asked to: start the worker again");
  }
}

function runArguments({ takeOver, untilIdle }: WorkerOptions): string[] {
  const args = ["run", "--worker"];
  if (takeOver) args.push("--take-over");
  if (untilIdle) args.push("--until-idle");
  if (untilIdle && untilIdle !== true) args.push(`--timeout=${Math.ceil(untilIdle.timeoutMs / 1000)}s`);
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

async function finishHandlers({ server, handlers }: Setup, signals: StopSignals, logger: Logger): Promise<void> {
  const waitMs = Math.max(WAIT_AFTER_DRAIN_MS, signals.isStopping ? 0 : handlers.remainingMs);
  let timer: NodeJS.Timeout | undefined;
  const expired = new Promise((resolve) => (timer = setTimeout(resolve, waitMs)));
  await Promise.race([signals.second, server.close(), expired]).finally(() => clearTimeout(timer));

  if (server.isBusy)
    logger.warn("the worker stops with handlers still running: their events will be delivered again");
}

function warnOfSmallPool<Tx>(inbox: Inbox<Tx>, options: WorkerOptions, concurrency: number): void {
  // A task needs a connection only for moments.
  const taken = inbox.registry.types.filter(({ type }) => takesType(options, type));
  if (taken.length > 0 && taken.every(({ isTask }) => isTask)) return;

  const size = inbox.store.driver.describePool?.().size;
  if (size === undefined || size >= concurrency) return;
  inbox.logger.warn(
    `the worker runs ${concurrency} handlers at once, but the pool has at most ${size} connections, so handlers ` +
      "will wait for each other: enlarge the pool, or lower the option concurrency",
  );
}
