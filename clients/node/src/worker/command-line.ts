// Reads the arguments of a worker's script.
import { relative } from "node:path";
import { parseArgs } from "node:util";
import { usageError } from "./error.js";
import type { WorkerOptions } from "./options.js";

/** With the derived config, these commands would push to an endpoint that nothing serves, so they run the worker. */
const WORKER_COMMANDS = ["run", "relay"];
const REFUSED_COMMANDS = ["bench", "consume", "health", "init", "reload"];
const MS_PER_UNIT: Record<string, number | undefined> = { s: 1000, m: 60_000, h: 3_600_000 };
const FLAGS = {
  "until-idle": { type: "boolean" },
  timeout: { type: "string" },
  "take-over": { type: "boolean" },
  only: { type: "string", multiple: true },
  except: { type: "string", multiple: true },
  "health-port": { type: "string" },
  help: { type: "boolean", short: "h" },
} as const;

export const HELP = `Without a command, this runs the worker. The command \`config\` prints the worker's consign.toml.
Any other command, such as \`status\`, \`trace\`, \`dead\` or \`dashboard\`, runs consign with that config.

Options:
  --only TYPE         take only events of this type; can be repeated
  --except TYPE       leave events of this type to other workers; can be repeated
  --health-port PORT  serve GET /health on all addresses
  --until-idle        stop when no event is due
  --timeout AGE       how long --until-idle waits (default: 30s)
  --take-over         use an outbox whose former inbox or relay is gone for good
`;

export type Action =
  { kind: "worker"; options: WorkerOptions } | { kind: "help" } | { kind: "config" } | { kind: "consign" };

export function parseCommandLine(args: readonly string[], options: WorkerOptions): Action {
  const [command = "-", ...rest] = args;
  if (WORKER_COMMANDS.includes(command)) return parseFlags(rest, options);
  if (command.startsWith("-")) return parseFlags(args, options);

  if (REFUSED_COMMANDS.includes(command)) {
    const script = scriptCommand();
    throw usageError(
      `the command \`${command}\` does not apply to a worker: use \`${script}\` to handle events, and ` +
        `\`${script} status\` to check them`,
    );
  }
  if (command !== "config") return { kind: "consign" };
  if (rest.length > 0) throw usageError("the command `config` takes no arguments");
  return { kind: "config" };
}

function parseFlags(args: readonly string[], options: WorkerOptions): Action {
  let flags;
  try {
    flags = parseArgs({ args: [...args], options: FLAGS }).values;
  } catch (error) {
    throw usageError(`${(error as Error).message}: see \`${scriptCommand()} --help\``);
  }
  if (flags.help) return { kind: "help" };
  if (flags.timeout !== undefined && !flags["until-idle"]) {
    throw usageError(
      "--timeout applies only to --until-idle: for slow handlers, set the worker's option timeoutMs",
    );
  }

  const limit = flags.timeout !== undefined && { timeoutMs: parseDuration(flags.timeout) };
  const untilIdle = limit || options.untilIdle || flags["until-idle"];
  const takeOver = options.takeOver || flags["take-over"];
  const healthPort = flags["health-port"] === undefined ? options.healthPort : Number(flags["health-port"]);
  // Either flag replaces both options, which consign would refuse together.
  const types = (flags.only || flags.except) && { onlyTypes: flags.only, exceptTypes: flags.except };
  return { kind: "worker", options: { ...options, ...types, untilIdle, takeOver, healthPort } };
}

function parseDuration(text: string): number {
  const [, count, unit = ""] = /^([1-9]\d{0,3})(.)$/.exec(text) ?? [];
  const unitMs = MS_PER_UNIT[unit];
  if (!unitMs) throw usageError(`--timeout is "${text}": write a duration such as 30s, 10m or 1h`);
  return Number(count) * unitMs;
}

/** Returns what an operator types before a command, such as `node worker.js`. consign uses it in its advice. */
export function scriptCommand(): string {
  const usesTsx = process.execArgv.some((arg) => /\btsx\b/.test(arg));
  const envFiles = process.execArgv.filter((arg) => /^--env-file[a-z-]*=/.test(arg));
  const words = [
    ...(usesTsx ? ["npx", "tsx"] : ["node"]),
    ...envFiles,
    relative(".", process.argv[1] ?? "."),
  ];
  return words.map((word) => (/^[\w./\\=@:-]+$/.test(word) ? word : JSON.stringify(word))).join(" ");
}
