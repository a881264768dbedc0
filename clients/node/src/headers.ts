import { encode } from "./json.js";

/** Converts the headers of any server or broker client to text, with lower-case names. */
export function textHeaders(headers: object): Record<string, string> {
  const text = (value: unknown): string => {
    if (typeof value === "string") return value;
    if (Array.isArray(value)) return value.map(text).join(", ");
    return ArrayBuffer.isView(value) ? new TextDecoder().decode(value as Uint8Array) : encode(value);
  };
  const isIterable = Symbol.iterator in headers; // a Map, or the Headers of fetch
  const entries = isIterable ? [...(headers as Iterable<[string, unknown]>)] : Object.entries(headers);
  const present = entries.filter(([, value]) => value !== undefined && value !== null);
  return Object.fromEntries(present.map(([name, value]) => [name.toLowerCase(), text(value)]));
}
