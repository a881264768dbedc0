// What the three programs share: their settings and the event's payload.
import { z } from "zod";

export function setting(name: string): string {
  const value = process.env[name];
  if (!value) throw new Error(`set the environment variable ${name}`);
  return value;
}

/** The message can never succeed. */
export class BadMessageError extends Error {}

const positive = z.int().positive();
export const OrderPaid = z.object({ orderId: positive, userId: positive, amount: positive });
export type OrderPaid = z.infer<typeof OrderPaid>;

export function parseOrder(body: Buffer): OrderPaid {
  try {
    return OrderPaid.parse(JSON.parse(body.toString()));
  } catch {
    throw new BadMessageError("the payload is invalid");
  }
}
