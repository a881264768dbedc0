import { Inbox } from "consign-outbox";
import { pgStore } from "consign-outbox/pg";
import { Pool } from "pg";

const pool = new Pool({ connectionString: process.env.DATABASE_URL }).on("error", console.warn);
const inbox = new Inbox("app", pgStore(pool, { schema: "consign" }));

inbox.on<{ id: number; amount: number }>("Sold", { key: "sale:{id}:sold" }, async (tx, sale) => {
  await tx.query("INSERT INTO invoice VALUES ($1, $2)", [sale.id, sale.amount]);
});

await inbox.main({ concurrency: 4, timeoutMs: 60_000, createTables: true });
