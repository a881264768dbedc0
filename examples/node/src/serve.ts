// Receives the messages that consign pushes.
import { expressHandler } from "consign-outbox";
import express from "express";
import { inbox } from "./shop.js";

const app = express();
app.post("/events", expressHandler(inbox, process.env.WEBHOOK_SECRET ?? ""));
app.use(express.json()); // after that route, because the signature covers the raw body

app.listen(Number(process.env.PORT ?? 8080), "127.0.0.1", (error) => {
  if (error) throw error;
});
