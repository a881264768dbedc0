// Adds each order that consign pushes to the user's spending, once.
import express from "express";
import { Webhook, WebhookVerificationError } from "standardwebhooks";
import { insertNew, transaction } from "./database.js";
import { BadMessageError, parseOrder, setting } from "./shop.js";

const INSERT_KEY = "INSERT INTO received_request (idempotency_key) VALUES (?)";
const ADD_SPENT = "UPDATE account SET spent = spent + ? WHERE user_id = ?";

const webhook = new Webhook(setting("WEBHOOK_SECRET"));
const app = express();

// The signature covers the raw body, so do not use express.json() here. consign sends at most 1 MiB.
app.post("/events", express.raw({ type: () => true, limit: "1mb" }), async (request, response) => {
  try {
    const body = (request.body as Buffer | undefined) ?? Buffer.alloc(0);
    webhook.verify(body, request.headers as Record<string, string>, { jsonParse: false });
    const key = request.get("Idempotency-Key");
    if (!key || key !== request.get("webhook-id")) {
      throw new WebhookVerificationError("the idempotency key is not signed");
    }
    const order = parseOrder(body);
    await transaction(async (query) => {
      if (!(await insertNew(query, INSERT_KEY, [key]))) return; // a duplicate
      const { count } = await query(ADD_SPENT, [order.amount, order.userId]);
      if (count !== 1) throw new BadMessageError("the user has no account");
    });
    response.sendStatus(204);
  } catch (error) {
    if (error instanceof WebhookVerificationError) return response.status(401).send(error.message);
    if (error instanceof BadMessageError) return response.status(422).send(error.message);
    console.warn(`database error: ${String(error)}`);
    response.sendStatus(503); // consign retries the request
  }
});

app.listen(Number(process.env.PORT ?? 8080), "127.0.0.1", (error) => {
  if (error) throw error;
});
