import type { Connection, Pool, QueryOptions, ResultSetHeader, RowDataPacket } from "mysql2/promise";
import { type Driver, type Guard, override, refused } from "./driver.js";
import { requireLibrary } from "./libraries.js";
import { watchPool } from "./outside.js";
import { Store, type StoreOptions } from "./store.js";
import { describeMysqlPool } from "./worker/mysql-url.js";

// Status flags of the MySQL protocol.
const IN_TRANSACTION = 1;
const AUTOCOMMIT = 2;

/** The error that has closed a connection. mysql2's later errors do not say why it is closed. */
const closedBy = new WeakMap<object, Error>();

/** Returns a store on `mysql2/promise`. Its transaction is a connection on which BEGIN has run. */
export function mysqlStore(pool: Pool, options?: StoreOptions): Store<Connection> {
  requireLibrary("mysql2", pool, "getConnection");
  return watchPool(pool, new Store(mysqlDriver(pool), options));
}

/** @internal */
export function mysqlDriver(pool: Pool): Driver<Connection> {
  return {
    dialect: "mysql",
    async transaction(work, isolation) {
      const connection = await pool.getConnection();
      const remember = (error: Error) => void (closedBy.has(connection) || closedBy.set(connection, error));
      connection.on("error", remember);
      try {
        if (isolation) await connection.query(`SET TRANSACTION ISOLATION LEVEL ${isolation}`);
        await connection.beginTransaction();
        const value = await work(connection);
        await connection.commit();
        connection.release();
        return value;
      } catch (error) {
        await connection.rollback().then(
          () => connection.release(),
          () => connection.destroy(),
        );
        throw error;
      } finally {
        connection.off("error", remember);
      }
    },
    async isInTransaction(connection) {
      requireLibrary("mysql2", connection, "execute");
      const [{ serverStatus }] = await connection.query<ResultSetHeader>("DO 0");
      return (serverStatus & (IN_TRANSACTION | AUTOCOMMIT)) !== AUTOCOMMIT;
    },
    async query(connection, sql, values) {
      const closed = closedBy.get(connection);
      if (closed) throw closed;

      // MySQL cannot prepare SAVEPOINT.
      const result = values.length > 0 ? connection.execute(sql, values) : connection.query(sql);
      const [rows] = (await result) as [ResultSetHeader | RowDataPacket[], unknown];
      return Array.isArray(rows) ? rows.map(flatten) : [];
    },
    execute: async (connection, sql, values) =>
      (await connection.execute<ResultSetHeader>(sql, values))[0].affectedRows,
    unprepare(connection, sql) {
      // A closed connection emits an error at once, which would end the process without a listener.
      const ignore = () => {};
      connection.on("error", ignore);
      connection.unprepare(sql);
      connection.off("error", ignore);
    },
    describePool: () => describeMysqlPool(pool.pool),
    guard: guardConnection,
  };
}

/** With the pool's option `nestTables`, a row has an object for each table. */
function flatten(row: RowDataPacket): Record<string, unknown> {
  const first: unknown = Object.values(row)[0];
  const isTable = typeof first === "object" && first !== null && !ArrayBuffer.isView(first);
  return isTable ? (first as Record<string, unknown>) : row;
}

function guardConnection(connection: Connection, guard: Guard): Connection {
  const textOf = (statement: string | QueryOptions) =>
    typeof statement === "string" ? statement : statement.sql;
  const run = (statement: string | QueryOptions, send: () => Promise<unknown>) =>
    guard.run(textOf(statement), (sql) => (sql === textOf(statement) ? send() : connection.query(sql)));
  const control = (sql: string) => async () => void (await run(sql, () => connection.query(sql)));
  return override(connection, {
    ...refused(guard, "release", "end", "close", "destroy", "reset", "changeUser"),
    query: (sql: string, values?: []) => run(sql, () => connection.query(sql, values)),
    execute: (sql: string, values?: []) => run(sql, () => connection.execute(sql, values)),
    async prepare(sql: string) {
      const prepared = await guard.run("", () => connection.prepare(sql));
      return override(prepared, { execute: (values: []) => run(sql, () => prepared.execute(values)) });
    },
    beginTransaction: control("BEGIN"),
    commit: control("COMMIT"),
    rollback: control("ROLLBACK"),
  });
}
