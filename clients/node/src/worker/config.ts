// Asks consign for the worker's consign.toml. The binary has the defaults, the ranges and the formulas.
import { execFile } from "node:child_process";
import type { Inbox } from "../inbox.js";
import { usageError, WorkerError } from "./error.js";
import type { WorkerOptions } from "./options.js";
import type { Session } from "./session.js";

/** The config has no secret. It reads the signing key from this file, and the database's URL from this variable. */
export const KEY_FILE = "webhook.key";
export const URL_VARIABLE = "DATABASE_URL";
const ANSWER_TIMEOUT_MS = 60_000;

export interface Config {
  text: string;
  concurrency: number;
  timeoutMsOf: (type: string) => number;
}

interface Answer {
  config?: string;
  concurrency?: number;
  timeout_seconds?: number;
  type_timeout_seconds?: Record<string, number>;
  option?: string;
  error?: string;
}

export async function deriveConfig<Tx>(
  binary: string,
  inbox: Inbox<Tx>,
  options: WorkerOptions,
  place: Session & { endpoint: string },
): Promise<Config> {
  const types = inbox.registry.types
    .filter(({ isTask, timeoutMs }) => isTask || timeoutMs !== undefined)
    .map(({ type, isTask, timeoutMs }) => [type, { is_task: isTask, timeout_seconds: seconds(timeoutMs) }] as const);
  const { config, concurrency, timeout_seconds, type_timeout_seconds, option, error } = await ask(binary, {
    name: inbox.name,
    endpoint: place.endpoint,
    schema: place.searchPath,
    time_zone: place.timeZone,
    concurrency: options.concurrency,
    timeout_seconds: seconds(options.timeoutMs),
    ordered: options.ordered === false ? false : Boolean(options.ordered) || undefined,
    retention_days: options.retentionDays,
    own_connections: options.ownConnections,
    only_types: options.onlyTypes,
    except_types: options.exceptTypes,
    types: Object.fromEntries(types),
    handler_keys: Object.fromEntries(inbox.registry.types.map(({ type, keyHash }) => [type, keyHash])),
  });

  if (config && concurrency && timeout_seconds && type_timeout_seconds) {
    const ofTypes = new Map(Object.entries(type_timeout_seconds));
    return { text: config, concurrency, timeoutMsOf: (type) => Math.round((ofTypes.get(type) ?? timeout_seconds) * 1000) };
  }
  if (option && error) throw usageError(`${optionName(option)} ${error}`);
  throw new WorkerError(
    `the consign binary ${binary} is too old for the worker, or is another program: install the release of ` +
      "consign that this package belongs to",
  );
}

/** A value of another type stays as it is, so that consign refuses it. */
function seconds(milliseconds: number | undefined): number | undefined {
  return typeof milliseconds === "number" ? milliseconds / 1000 : milliseconds;
}

function optionName(option: string): string {
  return option.replace(/_seconds$/, "_ms").replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());
}

function ask(binary: string, request: object): Promise<Answer> {
  // JSON would turn NaN into null, which means the default.
  const keepInvalid = (_: string, value: unknown) =>
    typeof value === "number" && !Number.isFinite(value) ? String(value) : value;

  return new Promise((resolve, reject) => {
    const child = execFile(binary, ["worker-config"], { timeout: ANSWER_TIMEOUT_MS }, (failure, stdout) => {
      // An exit code is a number. A name such as EACCES means that the program did not start.
      const code = failure?.code;
      if (typeof code === "string") reject(new WorkerError(`cannot run the consign binary ${binary}: ${code}`));
      else resolve(parseAnswer(stdout));
    });
    child.stdin?.on("error", () => {}).end(JSON.stringify(request, keepInvalid)); // an old binary reads no input
  });
}

function parseAnswer(text: string): Answer {
  try {
    return (JSON.parse(text) as Answer | null) ?? {};
  } catch {
    return {};
  }
}
