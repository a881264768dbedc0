// Transactions on pg and on mysql2 behind one interface. Keep only the driver for your database.
import mysql from "mysql2/promise";
import pg from "pg";
import { setting } from "./shop.js";

/** Runs a statement with `?` placeholders. `count` is the number of rows that it matched. */
type Query = (sql: string, values?: (string | number | null)[]) => Promise<Result>;
type Result = { count: number; rows: Record<string, unknown>[] };
type Connect = () => Promise<{ query: Query; release: () => void; destroy: () => void }>;

function postgresPool(url: string): Connect {
  const pool = new pg.Pool({ connectionString: url, connectionTimeoutMillis: 60_000 });
  // Without listeners, a lost connection would end the process. The query that it affects still fails.
  pool.on("error", () => {}).on("connect", (client) => client.on("error", () => {}));
  return async () => {
    const client = await pool.connect();
    const query: Query = async (sql, values) => {
      let position = 0;
      const numbered = sql.replaceAll("?", () => `$${++position}`);
      const { rowCount, rows } = await client.query<Record<string, unknown>>(numbered, values);
      return { count: rowCount ?? 0, rows };
    };
    return { query, release: () => client.release(), destroy: () => client.release(true) };
  };
}

function mysqlPool(url: string): Connect {
  const pool = mysql.createPool(url);
  return async () => {
    const client = await pool.getConnection();
    const query: Query = async (sql, values) => {
      const [rows] = await client.query<mysql.ResultSetHeader | mysql.RowDataPacket[]>(sql, values);
      return Array.isArray(rows) ? { count: rows.length, rows } : { count: rows.affectedRows, rows: [] };
    };
    return { query, release: () => client.release(), destroy: () => client.destroy() };
  };
}

const url = setting("DATABASE_URL");
const connect = url.startsWith("mysql:") ? mysqlPool(url) : postgresPool(url);

/** Commits if `work` returns, and rolls back if it throws. */
export async function transaction<T>(work: (query: Query) => Promise<T>): Promise<T> {
  const { query, release, destroy } = await connect();
  try {
    await query("BEGIN");
    const result = await work(query);
    await query("COMMIT");
    release();
    return result;
  } catch (error) {
    await query("ROLLBACK").then(release, destroy);
    throw error;
  }
}

/** Runs an INSERT, and returns false if the key exists. Write nothing more in that transaction. */
export async function insertNew(query: Query, ...statement: Parameters<Query>): Promise<boolean> {
  try {
    await query(...statement);
    return true;
  } catch (error) {
    const { code } = error as { code?: string };
    if (code === "23505" || code === "ER_DUP_ENTRY") return false;
    throw error;
  }
}

/** Returns true if the database refused a value (SQLSTATE class 22), so that a retry cannot succeed. */
export function isDataError(error: unknown): boolean {
  const { sqlState, code } = error as { sqlState?: string; code?: string };
  return (sqlState ?? code ?? "").startsWith("22");
}
