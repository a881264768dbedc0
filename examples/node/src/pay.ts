// Pays an order. Arguments: order, user, amount.
import { OrderPaid, pay, pool, store } from "./shop.js";

const [orderId, userId, amount] = process.argv.slice(2).map(Number);
await store.transaction((tx) => pay(tx, OrderPaid.parse({ orderId, userId, amount })));
await pool.end();
