// Runs a marker's statements as named statements of node-postgres, because planning them takes the database longer
// than running them. Behind a pooler such as PgBouncer, the next transaction may get another session, so nothing is
// prepared there.
import { randomBytes } from "node:crypto";
import type { ClientBase } from "pg";
import { type Statement, StatementLostError } from "./driver.js";
import { databaseCode } from "./errors.js";

/** Bounds the memory of a session that serves the stores of many schemas. */
const STATEMENTS_MAX = 32;
/** A plan for a table with few rows scans it, and PostgreSQL would keep that plan while the table grows. */
const USES_OF_FIRST_PLAN = 64;
const UNKNOWN_PREPARED_STATEMENT = "26000";

interface Prepared {
  name: string;
  /** It doubles with each new plan, because pg never forgets a name. */
  usesMax: number;
  uses: number;
}

/** The prepared statements of one connection. */
export class PreparedStatements {
  readonly #byText = new Map<string, Prepared>();
  #mayPrepare: boolean | undefined;

  /** Implements `Driver.executePrepared`. */
  async execute(client: ClientBase, { sql, values }: Statement, first: Statement): Promise<number> {
    this.#mayPrepare ??= await ownsSession(client);
    try {
      const name = this.#mayPrepare ? await this.#chooseName(client, first.sql + sql) : undefined;
      return (await client.query({ name, text: sql, values })).rowCount ?? 0;
    } catch (cause) {
      if (!this.#mayPrepare || databaseCode(cause) !== UNKNOWN_PREPARED_STATEMENT) throw cause;
      this.#mayPrepare = false;
      throw new StatementLostError("the session was reset, as by DISCARD ALL", { cause });
    }
  }

  async #chooseName(client: ClientBase, text: string): Promise<string | undefined> {
    const old = this.#byText.get(text);
    if (old && ++old.uses <= old.usesMax) return old.name;
    if (!old && this.#byText.size >= STATEMENTS_MAX) return undefined;

    if (old) await client.query(`DEALLOCATE ${old.name}`);
    const name = `consign_${randomBytes(8).toString("hex")}`;
    this.#byText.set(text, { name, usesMax: old ? 2 * old.usesMax : USES_OF_FIRST_PLAN, uses: 1 });
    return name;
  }
}

/** A pooler that shares sessions makes up the process id that it gives to a client, because it routes cancellations. */
async function ownsSession(client: ClientBase): Promise<boolean> {
  const { processID = null } = client as { processID?: number | null };
  return (await client.query("SELECT 1 WHERE pg_backend_pid() = $1", [processID])).rowCount === 1;
}
