// Begins a task's last transaction again after an error, because a further run would repeat the task's call.
import { setTimeout as sleep } from "node:timers/promises";
import { RejectError, RetryLaterError } from "./result.js";
import type { Work } from "./scope.js";

const PATIENCE_MS = 30_000;
const PAUSE_MS = 500;
/** A pool can hand out a dead connection although the database works. */
const TRIES_WITHOUT_OUTAGE = 3;

/** Only the start is repeated. An error of `work` or of the commit fails the run. */
export async function commitReopening<Tx>(
  commit: (work: Work<Tx, unknown>) => Promise<boolean>,
  work: Work<Tx, unknown>,
  isDatabaseFailing: () => Promise<boolean>,
): Promise<boolean> {
  const deadline = performance.now() + PATIENCE_MS;
  const progress = { hasBegun: false, triesLeft: TRIES_WITHOUT_OUTAGE };

  for (;;) {
    try {
      return await commit((tx) => {
        progress.hasBegun = true;
        return work(tx);
      });
    } catch (error) {
      if (progress.hasBegun || error instanceof RejectError || error instanceof RetryLaterError) throw error;
      if (!(await isDatabaseFailing())) progress.triesLeft--;
      if (progress.triesLeft === 0 || performance.now() >= deadline) throw error;
    }
    await sleep(PAUSE_MS);
  }
}
