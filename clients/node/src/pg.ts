import type { ClientBase, Pool } from "pg";
import { type Driver, Store, type StoreOptions } from "./store.js";

/** Returns a store on node-postgres. Its transaction is a client on which BEGIN has run. */
export function pgStore(pool: Pool, options?: StoreOptions): Store<ClientBase> {
  const driver: Driver<ClientBase> = {
    dialect: "postgres",
    async transaction(work) {
      const client = await pool.connect();
      // Without a listener, a lost connection would end the process. The query that it affects still fails.
      const ignore = () => {};
      client.on("error", ignore);
      let isBroken = false;
      try {
        await client.query("BEGIN");
        const value = await work(client);
        const { command } = await client.query("COMMIT");
        if (command !== "COMMIT") throw new Error("PostgreSQL rolled back, because a statement had failed");
        return value;
      } catch (error) {
        await client.query("ROLLBACK").catch(() => (isBroken = true));
        throw error;
      } finally {
        client.release(isBroken);
        if (!isBroken) client.off("error", ignore);
      }
    },
    // A pool has `totalCount`. Older versions of pg do not report the status.
    isInTransaction: (client) => !("totalCount" in client) && client.getTransactionStatus?.() !== "I",
    query: async (client, sql, values) => (await client.query<Record<string, unknown>>(sql, values)).rows,
  };
  return new Store(driver, options);
}
