// Writes events with `emitMany` and with one plain INSERT in turn, and prints the milliseconds of each pair.
// Both start from the same objects, make the ids and the JSON, and commit.
//
// Usage: emit_many.mjs pg PAIRS EVENTS PAYLOAD
import { randomUUID } from "node:crypto";
import { pgStore } from "consign-outbox/pg";
import { Pool } from "pg";

const [pairs, events, payload] = process.argv.slice(3);
const orders = Array.from({ length: Number(events) }, () => JSON.parse(payload));

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
const store = pgStore(pool, { schema: "consign" });
const db = await pool.connect();

async function emit() {
  const list = orders.map((order) => ({ type: "OrderPaid", payload: order }));
  await store.emitMany(db, list);
}

async function insert() {
  const values = [];
  const rows = [];
  for (const order of orders) {
    // Like a version 7 UUID, the id starts with the time and has 36 characters.
    const id = Date.now().toString(16).padStart(12, "0") + randomUUID().slice(12);
    const last = values.push(id, "OrderPaid", JSON.stringify(order));
    rows.push(`($${last - 2}, $${last - 1}, $${last})`);
  }

  const sql = `INSERT INTO consign.outbox_event (event_id, event_type, payload) VALUES ${rows.join()}`;
  await db.query(sql, values);
}

async function measure(write) {
  const start = performance.now();
  await db.query("BEGIN");
  await write();
  await db.query("COMMIT");
  return performance.now() - start;
}

for (let pair = 0; pair < Number(pairs); pair++) console.log(await measure(emit), await measure(insert));

db.release();
await pool.end();
