// Reads the queue itself. It exits when it loses the broker, so run it under a supervisor.
import { setTimeout } from "node:timers/promises";
import amqp from "amqplib";
import { inbox } from "./shop.js";

async function settle(channel: amqp.Channel, delivery: amqp.ConsumeMessage): Promise<void> {
  const properties = delivery.properties as { messageId?: string; type?: string; headers?: object };
  const { messageId: id, type, headers } = properties;
  for (;;) {
    const result = await inbox.handle({ id, type, headers, body: delivery.content });
    if (result.action === "ack") return channel.ack(delivery);
    if (result.action === "reject") return channel.reject(delivery, false);
    await setTimeout(result.retryAfterMs);
  }
}

function exit(reason: unknown): never {
  console.error(`stopping: ${String(reason)}`);
  process.exit(1);
}

const broker = await amqp.connect(process.env.AMQP_URL ?? exit("set AMQP_URL"));
broker.on("error", exit).on("close", exit);
const channel = await broker.createChannel();
channel.on("error", exit);
await channel.prefetch(1);
await channel.consume(process.env.QUEUE ?? "shop-points", (delivery) => {
  settle(channel, delivery ?? exit("the broker cancelled the consumer")).catch(exit);
});
