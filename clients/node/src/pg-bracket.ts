// Sends a statement together with BEGIN, and another one together with COMMIT, through node-postgres.
//
// pg waits for each query's reply before it sends the next, unless the application has chosen the pipeline mode of
// recent versions. Only a query without parameters can have two statements, so pg's own function quotes the values.
//
// Planning the two statements takes more of the database's time than running them, so a busy connection prepares
// them. Behind a pooler such as PgBouncer, the next transaction may get another session, so nothing is prepared there.
import { randomBytes } from "node:crypto";
import type { ClientBase, QueryResult } from "pg";
import type { Bracket, Statement, Value } from "./driver.js";
import { databaseCode } from "./errors.js";

/** A connection that the pool soon closes would not win back the round trips of preparing. */
const USES_BEFORE_PREPARING = 5;
/** A plan for a table with few rows scans it, and PostgreSQL would keep that plan while the table grows. */
const USES_OF_A_PLAN = 500;
/** Bounds the memory of a session that serves the stores of many schemas. */
const BRACKETS_MAX = 16;
const UNKNOWN_PREPARED_STATEMENT = "26000";
/** For a prepared statement, pg_stat_activity shows only the EXECUTE. */
const LABELS = { first: "/* INSERT INTO consumed_operation */", last: "/* UPDATE consumed_operation */" };

type End = "first" | "last";

/** How a connection has used the statements of one bracket. */
interface Usage {
  count: number;
  /** Set once they are prepared. */
  name?: string;
}

export interface Opened {
  /** The number of rows that the first statement has changed. */
  firstCount: number;
  /** The text that goes before COMMIT. */
  last: string;
}

/** Serves the connections of one pool. */
export class BracketSender {
  readonly #usages = new WeakMap<ClientBase, Map<string, Usage>>();
  #mayPrepare = true;

  /** pg-native, and a wrapper of pg, may have no quoting function. */
  static supports(client: ClientBase): boolean {
    return typeof client.escapeLiteral === "function";
  }

  /** Sends `begin` and the bracket's first statement. */
  async open(client: ClientBase, begin: string, bracket: Bracket): Promise<Opened> {
    const usage = this.#countUse(client, bracket);
    if (usage && usage.count % USES_OF_A_PLAN === USES_BEFORE_PREPARING) await this.#prepare(client, bracket, usage);

    const name = this.#mayPrepare ? usage?.name : undefined;
    const textOf = (end: End) =>
      name ? executeText(client, name, end, bracket[end]) : inlineText(client, bracket[end]);
    try {
      const { rowCount } = lastResult(await client.query(`${begin}; ${textOf("first")}`));
      return { firstCount: rowCount ?? 0, last: textOf("last") };
    } catch (error) {
      if (!name || databaseCode(error) !== UNKNOWN_PREPARED_STATEMENT) throw error;
    }

    // The application resets its sessions, as with DISCARD ALL.
    this.#mayPrepare = false;
    await client.query("ROLLBACK");
    return this.open(client, begin, bracket);
  }

  #countUse(client: ClientBase, { first, last }: Bracket): Usage | undefined {
    if (!this.#mayPrepare) return undefined;
    const usages = this.#usages.get(client) ?? new Map<string, Usage>();
    this.#usages.set(client, usages);

    const text = first.sql + last.sql;
    const usage = usages.get(text) ?? { count: 0 };
    if (usages.size < BRACKETS_MAX) usages.set(text, usage);
    usage.count++;
    return usage;
  }

  /** Prepares both statements at once, so that the first one notices a reset before the handler has run. */
  async #prepare(client: ClientBase, { first, last }: Bracket, usage: Usage): Promise<void> {
    const old = usage.name;
    const name = `consign_${randomBytes(8).toString("hex")}`;
    const forget = old ? `DEALLOCATE ${old}_first; DEALLOCATE ${old}_last; ` : "";
    usage.name = undefined;

    try {
      if (!old && !(await ownsSession(client))) return;
      await client.query(`${forget}PREPARE ${name}_first AS ${first.sql}; PREPARE ${name}_last AS ${last.sql}`);
      usage.name = name;
    } catch {
      // The statements also work unprepared, and then report any error that lasts.
    }
  }
}

/** A query with several statements has a list of results. */
export function lastResult(result: QueryResult | QueryResult[]): QueryResult {
  return Array.isArray(result) ? (result.at(-1) as QueryResult) : result;
}

/** A pooler that shares sessions makes up the process id that it gives to a client, because it routes cancellations. */
async function ownsSession(client: ClientBase): Promise<boolean> {
  const { processID = null } = client as { processID?: number | null };
  return (await client.query("SELECT 1 WHERE pg_backend_pid() = $1", [processID])).rowCount === 1;
}

function executeText(client: ClientBase, name: string, end: End, { values }: Statement): string {
  return `${LABELS[end]} EXECUTE ${name}_${end}(${values.map((value) => literal(client, value)).join(", ")})`;
}

function inlineText(client: ClientBase, { sql, values }: Statement): string {
  return sql.replace(/\$(\d+)/g, (_, position: string) => literal(client, values[Number(position) - 1] ?? null));
}

function literal(client: ClientBase, value: Value): string {
  return value === null ? "NULL" : client.escapeLiteral(String(value));
}
