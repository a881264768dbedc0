import { Inbox } from "consign-outbox";
import { pgStore } from "consign-outbox/pg";
import { Pool } from "pg";

export const pool = new Pool({ connectionString: process.env.DATABASE_URL, allowExitOnIdle: true });
pool.on("error", console.warn); // without a listener, losing an idle connection would end the process
const store = pgStore(pool, { schema: "consign" });

type Sale = { id: number; amount: number };

// The producer: both rows are stored, or neither.
export async function sell(sale: Sale): Promise<void> {
  await store.transaction(async (tx) => {
    await tx.query("INSERT INTO sale VALUES ($1, $2)", [sale.id, sale.amount]);
    await store.emit(tx, { type: "Sold", payload: sale, aggregateType: "sale", aggregateId: sale.id });
  });
}

// The consumer: the handler takes effect once per sale.
export const inbox = new Inbox("app", store).on<Sale>("Sold", { key: "sale:{id}:sold" }, async (tx, sale) => {
  await tx.query("INSERT INTO invoice VALUES ($1, $2)", [sale.id, sale.amount]);
});

if (process.argv[2] === "sell") {
  await pool.query("CREATE TABLE sale (id INT PRIMARY KEY, amount INT NOT NULL)");
  await pool.query("CREATE TABLE invoice (sale_id INT NOT NULL, amount INT NOT NULL)");
  await sell({ id: 1, amount: 100 });
}
