// Turns payloads into JSON.
import { parseWithoutRounding } from "./identity.js";

/** JSON that is already serialized. */
export class RawJson {
  constructor(readonly text: string) {}

  /** Applies only inside another payload. */
  toJSON(): unknown {
    return parseWithoutRounding(this.text);
  }
}

/** Marks a payload as serialized JSON, so that it is stored as it is. Throws if it is not valid. */
export function rawJson(json: string | Uint8Array): RawJson {
  try {
    const text = typeof json === "string" ? json : decode(json);
    JSON.parse(text);
    return new RawJson(text);
  } catch (cause) {
    throw new TypeError("the argument of rawJson() is not valid JSON in UTF-8", { cause });
  }
}

export function decode(bytes: Uint8Array): string {
  return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
}

/** Like `JSON.stringify`, which refuses a bigint and writes a Map or a Set as `{}`. */
export function encode(payload: unknown): string {
  if (payload instanceof RawJson) return payload.text;
  return JSON.stringify(payload ?? null, (_, value: unknown): unknown => {
    // As a number, JSON.parse would round it in the consumer.
    if (typeof value === "bigint") return String(value);
    if (value instanceof Map) return Object.fromEntries(value);
    return value instanceof Set ? [...value] : value;
  });
}

/** Returns true for bytes, and for a string that holds a JSON object or array. */
export function looksSerialized(payload: unknown): boolean {
  if (typeof payload !== "string") return ArrayBuffer.isView(payload);
  try {
    return /^\s*[[{]/.test(payload) && Boolean(JSON.parse(payload));
  } catch {
    return false;
  }
}
