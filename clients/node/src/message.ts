// A received message, and what consign's headers say about its push.
import { RejectError } from "./result.js";

export const MESSAGE_ID_BYTES_MAX = 255;
const QUOTED_CHARACTERS_MAX = 80;

export interface Message {
  id: string | null | undefined;
  type: string | null | undefined;
  body: Uint8Array;
  /** Always set by the inbox, with lower-case names. A pushed message has only the event's. */
  headers?: Readonly<Record<string, string>>;
}

/** The headers may be those of a broker's client: the handler gets bytes and numbers as text. */
export type BrokerMessage = Omit<Message, "headers"> & { headers?: object | null };

/** A message as a handler or a task gets it. */
export interface DeliveredMessage extends Message {
  /** From 1. For a type with a limit, the number of this run, and otherwise consign's attempt. `handle` sets none. */
  attempt?: number;
}

/** Returns consign's count of the attempts, which starts at 1 again after `dead requeue`. */
export function pushAttempt({ headers }: Message): number | undefined {
  const text = headers?.["consign-attempt"] ?? "";
  return /^[1-9]\d{0,9}$/.test(text) ? Number(text) : undefined;
}

/** Returns the time of the event's latest requeue in microseconds, or 0. */
export function requeueTime({ headers }: Message): number {
  const text = headers?.["consign-requeued"] ?? "";
  return /^\d{1,16}$/.test(text) ? Number(text) : 0;
}

/** Only these two failures of a pushed event are logged as errors, so that retries do not flood a tracker. */
export function isFirstOrLastPush(message: Message): boolean {
  return pushAttempt(message) === 1 || message.headers?.["consign-last-attempt"] === "true";
}

/** `consign trace` finds the event's own id, from which the id of a push can differ. */
export function traceableId({ id, headers }: Message): Message["id"] {
  return headers?.["consign-event-id"] || id;
}

export function nameMessage(message: Message): string {
  return `message ${quote(traceableId(message), MESSAGE_ID_BYTES_MAX)} of type ${quote(message.type)}`;
}

export function checkId(id: string | null | undefined): string | null {
  if (id && (Buffer.byteLength(id) > MESSAGE_ID_BYTES_MAX || id.includes("\0"))) {
    throw new RejectError(`the message id is not text of up to ${MESSAGE_ID_BYTES_MAX} bytes without NUL`);
  }
  return id || null;
}

export function quote(text: string | null | undefined, charactersMax = QUOTED_CHARACTERS_MAX): string {
  return JSON.stringify(text?.slice(0, charactersMax) ?? null);
}
