// The shop's producer and handler.
import { Inbox, RejectError } from "consign-outbox";
import { pgStore } from "consign-outbox/pg";
import { type ClientBase, Pool } from "pg";
import { z } from "zod";

export const pool = new Pool({ connectionString: process.env.DATABASE_URL });
pool.on("error", console.warn); // without a listener, losing an idle connection would end the process
export const store = pgStore(pool);

const positive = z.int().positive();
export const OrderPaid = z.object({ orderId: positive, userId: positive, amount: positive });

export async function pay(tx: ClientBase, order: z.infer<typeof OrderPaid>): Promise<void> {
  const { orderId, userId, amount } = order;
  await tx.query("INSERT INTO purchase_order VALUES ($1, $2, $3)", [orderId, userId, amount]);
  await store.emit(tx, { type: "OrderPaid", payload: order, aggregateType: "order", aggregateId: orderId });
}

export const inbox = new Inbox("points", store).on(
  "OrderPaid",
  { key: "order:{orderId}:paid", fingerprint: ["userId", "amount"], schema: OrderPaid },
  async (tx, { userId, amount }) => {
    const add = "UPDATE account SET points = points + $1 WHERE user_id = $2";
    const { rowCount } = await tx.query(add, [amount, userId]);
    if (rowCount !== 1) throw new RejectError("the user has no account");
  },
);
