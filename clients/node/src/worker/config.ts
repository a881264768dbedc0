// The worker's consign.toml, which follows that of `consign init --push-to`. The Python package writes the same text.
import { DEFAULT_CONCURRENCY, DEFAULT_TIMEOUT_MS, wholeSeconds, type WorkerOptions } from "./options.js";
import type { Session } from "./session.js";

export const KEY_FILE = "webhook.key";
export const URL_VARIABLE = "DATABASE_URL";
// consign's defaults have the same distances from its default timeout.
const LEASE_MARGIN_SECONDS = 15;
const DRAIN_MARGIN_SECONDS = 5;
// With consign's usual limit, one worker would claim a whole burst of slow events, and leave the others idle.
const USUAL_HELD_ROWS = 1000;
const HELD_ROWS_PER_HANDLER = 16;
const HELD_ROWS_MIN = 64;

/** The text has no secret. The database's URL is in a variable, and the signing key in a file. */
export function renderConfig(
  name: string,
  options: WorkerOptions,
  session: Session,
  pushUrl: string,
): string {
  const timeout = wholeSeconds(options.timeoutMs ?? DEFAULT_TIMEOUT_MS);
  const concurrency = options.concurrency ?? DEFAULT_CONCURRENCY;
  const heldRows = Math.max(HELD_ROWS_MIN, HELD_ROWS_PER_HANDLER * concurrency);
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
      held_rows: heldRows < USUAL_HELD_ROWS ? heldRows : undefined,
      publish_deadline_seconds: timeout,
      lease_seconds: timeout + LEASE_MARGIN_SECONDS,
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
