// Awards points once for each paid order.
import { createHash } from "node:crypto";
import { setTimeout } from "node:timers/promises";
import amqp from "amqplib";
import { insertNew, isDataError, transaction } from "./database.js";
import { BadMessageError, type OrderPaid, parseOrder, setting } from "./shop.js";

const INSERT_MARKER = `INSERT INTO consumed_operation (consumer_name, business_key, event_id, fingerprint)
  VALUES ('points', ?, ?, ?)`;
const SELECT_MARKER = `SELECT fingerprint FROM consumed_operation
  WHERE consumer_name = 'points' AND business_key = ?`;
const ADD_POINTS = "UPDATE account SET points = points + ? WHERE user_id = ?";

async function award(eventId: string | null, order: OrderPaid): Promise<void> {
  const key = `order:${order.orderId}:paid`;
  const fingerprint = createHash("sha256").update(`${order.userId}:${order.amount}`).digest("hex");
  const isNew = await transaction(async (query) => {
    if (!(await insertNew(query, INSERT_MARKER, [key, eventId, fingerprint]))) return false;
    const { count } = await query(ADD_POINTS, [order.amount, order.userId]);
    if (count !== 1) throw new BadMessageError(`the user of ${key} has no account`);
    return true;
  });
  if (isNew) return;
  const { rows } = await transaction((query) => query(SELECT_MARKER, [key]));
  if (rows[0]?.fingerprint !== fingerprint) {
    throw new BadMessageError(`${key} was already applied with other content`);
  }
}

async function handle(channel: amqp.Channel, message: amqp.ConsumeMessage): Promise<void> {
  const eventId = (message.properties.messageId as string | undefined) ?? null;
  for (;;) {
    try {
      await award(eventId, parseOrder(message.content));
      break;
    } catch (error) {
      if (error instanceof BadMessageError || isDataError(error)) {
        console.error(`dead-lettering message ${eventId}: ${String(error)}`);
        return channel.reject(message, false);
      }
      console.warn(`retrying message ${eventId} after a database error: ${String(error)}`);
      await setTimeout(1000);
    }
  }
  channel.ack(message);
}

function exit(reason: unknown): never {
  console.error(`stopping: ${String(reason)}`);
  process.exit(1); // the broker delivers unacknowledged messages again after the restart
}

const broker = await amqp.connect(setting("AMQP_URL"));
broker.on("error", exit).on("close", exit);
const channel = await broker.createChannel();
channel.on("error", exit);
await channel.prefetch(1);
await channel.consume(process.env.QUEUE ?? "shop-points", (message) => {
  if (!message) exit("the broker cancelled the consumer; check that the queue exists");
  handle(channel, message).catch(exit);
});
