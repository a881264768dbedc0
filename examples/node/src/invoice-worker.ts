import { Inbox } from "consign-outbox";
import { pgStore } from "consign-outbox/pg";
import { Pool } from "pg";

const pool = new Pool({ connectionString: process.env.DATABASE_URL }).on("error", console.warn);
const inbox = new Inbox("app", pgStore(pool, { schema: "consign" }));
type Sale = { id: number; amount: number };

// A handler runs in a transaction.
inbox.on<Sale>("Sold", { key: "sale:{id}:sold" }, async (tx, sale) => {
  await tx.query("INSERT INTO invoice VALUES ($1, $2)", [sale.id, sale.amount]);
});

// A task holds no transaction until its `finish`, which commits once.
inbox.task<Sale>("PaymentDue", { key: "sale:{id}:charged", attempts: 6 }, async (sale, job) => {
  const headers = { "Content-Type": "application/json", "Idempotency-Key": job.idempotencyKey };
  const request = { method: "POST", headers, body: JSON.stringify(sale), signal: job.signal };
  const response = await fetch(process.env.PAYMENTS_URL!, request);
  if (!response.ok) throw new Error(`the payment failed with status ${response.status}`);
  await job.finish((tx) => tx.query("INSERT INTO payment VALUES ($1, $2)", [sale.id, sale.amount]));
});

await inbox.main({ concurrency: 4, timeoutMs: 60_000, createTables: true });
