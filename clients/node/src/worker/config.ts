// The worker's consign.toml, which follows that of `consign init --push-to`. The Python package writes the same text.
import { DEFAULT_CONCURRENCY, DEFAULT_TIMEOUT_MS, wholeSeconds, type WorkerOptions } from "./options.js";
import type { Session } from "./session.js";

export const KEY_FILE = "webhook.key";
export const URL_VARIABLE = "DATABASE_URL";
// consign renews the lease while a handler runs, so this is only how long a killed worker's events wait.
const LEASE_SECONDS = 20;
// consign's default has the same distance from its default timeout.
const DRAIN_MARGIN_SECONDS = 5;

/** The text has no secret. The database's URL is in a variable, and the signing key in a file. */
export function renderConfig(
  name: string,
  options: WorkerOptions,
  session: Session,
  pushUrl: string,
): string {
  const timeout = wholeSeconds(options.timeoutMs ?? DEFAULT_TIMEOUT_MS);
  const concurrency = options.concurrency ?? DEFAULT_CONCURRENCY;
  // Without the option, consign chooses ordered mode, and refuses a table that lacks its index.
  const mode =
    options.ordered === false
      ? { mode: "competing", sweep_delay_seconds: 0 }
      : { mode: options.ordered ? "ordered" : undefined };

  return [
    section("[store]", {
      url: `\${${URL_VARIABLE}}`,
      schema: session.searchPath,
      time_zone: session.timeZone,
    }),
    section("[[outbox]]", { table: "outbox_event", retention_days: options.retentionDays }),
    section("[relay]", {
      ...mode,
      publish_deadline_seconds: timeout,
      lease_seconds: LEASE_SECONDS,
      drain_seconds: timeout + DRAIN_MARGIN_SECONDS,
    }),
    section("[[consumer]]", {
      name,
      push_to: pushUrl,
      concurrency,
      signing_files: [KEY_FILE],
    }),
  ].join("\n");
}

function section(header: string, keys: Record<string, unknown>): string {
  const present = Object.entries(keys).filter(([, value]) => value !== undefined);
  // TOML reads these values as JSON writes them.
  return [header, ...present.map(([key, value]) => `${key} = ${JSON.stringify(value)}`), ""].join("\n");
}
