// consign's worker with a task on pg.
import { Inbox } from "consign-outbox";
import { pgStore } from "consign-outbox/pg";
import { Pool } from "pg";

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
const inbox = new Inbox("app", pgStore(pool, { schema: "consign" }));

inbox.task("OrderPaid", { key: "order:{n}:paid" }, async (order, job) => {
  await job.finish((tx) => tx.query("INSERT INTO effect (n) VALUES ($1)", [order.n]));
});

await inbox.main({ concurrency: 8 });
