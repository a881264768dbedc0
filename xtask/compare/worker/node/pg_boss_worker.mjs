// pg-boss in eight loops, each of which fetches and completes ten jobs at a time. It takes `migrate`.
// Its method `work` would fetch at most twice a second in each loop.
import { setTimeout } from "node:timers/promises";
import { Pool } from "pg";
import PgBoss from "pg-boss";

const QUEUE = "OrderPaid";
const IDLE_MS = 100;

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
const boss = await new PgBoss(process.env.DATABASE_URL).start();

async function work() {
  for (;;) {
    const jobs = await boss.fetch(QUEUE, { batchSize: 10 });
    if (jobs.length === 0) {
      await setTimeout(IDLE_MS);
      continue;
    }

    for (const job of jobs) await pool.query("INSERT INTO effect (n) VALUES ($1)", [job.data.n]);
    const ids = jobs.map((job) => job.id);
    await boss.complete(QUEUE, ids);
  }
}

if (process.argv.includes("migrate")) {
  await boss.createQueue(QUEUE);
  await boss.stop({ graceful: false });
} else {
  await Promise.all(Array.from({ length: 8 }, work));
}
