// Checks that the handlers use the database of consign, which has just stored a random value there.
import { setTimeout } from "node:timers/promises";
import { isAccessDenied, isMissingTable } from "../errors.js";
import { onPrimary } from "../pgpool.js";
import type { Store } from "../store.js";
import { cannotUseDatabase, INVALID_USAGE, WorkerError } from "./error.js";

/** Behind a balancer, the pool may read from a node that lags. */
const LAG_MS = 3000;
const PAUSE_MS = 200;
const SELECT = "SELECT holder FROM @consign_process WHERE subject = ?";

export async function requireProbe<Tx>(store: Store<Tx>, value: string): Promise<void> {
  const deadline = performance.now() + LAG_MS;
  while (!(await findsProbe(store, value))) {
    if (performance.now() > deadline) {
      throw new WorkerError(
        "the inbox's pool and consign use different databases or schemas, so the handlers would apply the events " +
          "of one in the other: correct the option databaseUrl, or the variables CONSIGN__STORE__*",
        INVALID_USAGE,
      );
    }
    await setTimeout(PAUSE_MS);
  }
}

async function findsProbe<Tx>(store: Store<Tx>, value: string): Promise<boolean> {
  try {
    const sql = onPrimary(SELECT, store.driver.dialect);
    return (await store.driver.transaction((tx) => store.query(tx, sql, [`probe ${value}`]))).length > 0;
  } catch (cause) {
    if (isMissingTable(cause)) return false;
    if (!isAccessDenied(cause)) throw cannotUseDatabase(cause);
    throw new WorkerError(
      "cannot check that the inbox's pool and consign use the same database: grant the pool's account SELECT on " +
        "the table consign_process",
      INVALID_USAGE,
    );
  }
}
