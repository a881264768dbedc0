import type { Connection, Pool, ResultSetHeader, RowDataPacket } from "mysql2/promise";
import { type Driver, Store, type StoreOptions } from "./store.js";

// Status flags of the MySQL protocol.
const IN_TRANSACTION = 1;
const AUTOCOMMIT = 2;

/** Returns a store on `mysql2/promise`. Its transaction is a connection on which BEGIN has run. */
export function mysqlStore(pool: Pool, options?: StoreOptions): Store<Connection> {
  const driver: Driver<Connection> = {
    dialect: "mysql",
    async transaction(work) {
      const connection = await pool.getConnection();
      try {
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
      }
    },
    async isInTransaction(connection) {
      const [{ serverStatus }] = await connection.query<ResultSetHeader>("DO 0");
      return (serverStatus & (IN_TRANSACTION | AUTOCOMMIT)) !== AUTOCOMMIT;
    },
    async query(connection, sql, values) {
      // MySQL cannot prepare SAVEPOINT.
      const result = values.length > 0 ? connection.execute(sql, values) : connection.query(sql);
      const [rows] = (await result) as [ResultSetHeader | RowDataPacket[], unknown];
      return Array.isArray(rows) ? rows : [];
    },
  };
  return new Store(driver, options);
}
