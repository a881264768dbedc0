// Stores an order and its event in one transaction. Arguments: order, user, amount.
import { connect } from "./prisma.js";
import { OrderPaid, setting } from "./shop.js";

const [orderId, userId, amount] = process.argv.slice(2).map(Number);
const order = OrderPaid.parse({ orderId, userId, amount });

const prisma = await connect(setting("DATABASE_URL"));
try {
  await prisma.$transaction(async (tx) => {
    await tx.order.create({ data: { id: order.orderId, userId: order.userId, amount: order.amount } });
    await tx.outboxEvent.create({
      data: { aggregateId: String(order.orderId), eventType: "OrderPaid", payload: order },
    });
  });
} finally {
  await prisma.$disconnect();
}
