// Business keys and fingerprints, as consign computes them. clients/conformance/vectors.json has examples.
import { createHash } from "node:crypto";
import { RejectError } from "./result.js";

const KEY_CHARACTERS_MAX = 128;
const DEPTH_MAX = 128;
const DIGITS_MAX = 1000;

const TEMPLATE = /^[^{}]*\{[A-Za-z_]\w*\}([^{}]+\{[A-Za-z_]\w*\})*[^{}]*$/;
const POINTER = /^(\/([^/~]|~[01])*)*$/;
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

export interface KeyOptions {
  /**
   * The template of the business key, such as `order:{orderId}:paid`. A name is a top-level field of the
   * payload, a name in `bind`, `event_id` or `event_type`. Default: `{event_id}`.
   */
  key?: string;
  /** The names whose values a duplicate must share. Default: the whole payload. */
  fingerprint?: readonly string[];
  /** JSON pointers for other names, such as `{ user_id: "/user/id" }`. */
  bind?: Readonly<Record<string, string>>;
}

/** JSON with exact numbers: each string and key starts with `s`, and each number is a string with `n`. */
type Tagged = string | boolean | null | Tagged[] | { [key: string]: Tagged };

/** The rule that gives a message its business key and its fingerprint. */
export class Identity {
  /** Text and names alternate. */
  readonly #parts: string[];
  readonly #fingerprint: readonly string[] | undefined;
  readonly #pointers: Map<string, string>;

  constructor({ key = "{event_id}", fingerprint, bind = {} }: KeyOptions) {
    if (!TEMPLATE.test(key)) {
      throw new TypeError(`invalid key "${key}": use at least one {name}, and text between any two`);
    }
    if (fingerprint?.includes("event_id")) {
      throw new TypeError("invalid fingerprint: pass a list of payload fields, without event_id");
    }
    for (const [name, pointer] of Object.entries(bind)) {
      if (!POINTER.test(pointer)) {
        throw new TypeError(`invalid binding "${name}": write a JSON pointer, such as /order/id`);
      }
    }
    this.#parts = key.split(/[{}]/);
    this.#fingerprint = fingerprint;
    this.#pointers = new Map(Object.entries(bind));
  }

  /** `json` must be valid. Throws a `RejectError` if the message has no valid key. */
  of(id: string | null, type: string, json: string): { key: string; fingerprint: string | null } {
    // JSON.parse rounds large numbers, and shows a reviver their source only from Node 21 on.
    const tag = (token: string) => (token.startsWith('"') ? `"s${token.slice(1)}` : `"n${plain(token)}"`);
    const payload = JSON.parse(json.replace(STRING_OR_NUMBER, tag)) as Tagged;
    let content = canonical(payload, 0);
    const value = (name: string): Tagged => {
      if (name === "event_id") return id && `s${id}`;
      if (name === "event_type") return `s${type}`;
      return find(payload, this.#pointers.get(name) ?? `/${name}`);
    };
    const key = this.#render(value);
    if (this.#fingerprint?.length === 0) return { key, fingerprint: null };
    if (this.#fingerprint) {
      content = canonical(Object.fromEntries(this.#fingerprint.map((name) => [`s${name}`, value(name)])), -1);
    }
    return { key, fingerprint: createHash("sha256").update(content).digest("hex") };
  }

  #render(value: (name: string) => Tagged): string {
    let key = this.#parts[0] ?? "";
    for (let index = 1; index < this.#parts.length; index += 2) {
      const [name = "", suffix = "", next] = this.#parts.slice(index);
      const found = value(name);
      const text = typeof found === "boolean" ? String(found) : typeof found === "string" && found.slice(1);
      if (!text || text.includes("\0")) {
        throw new RejectError(
          `the key needs ${name} as a number, a boolean or a non-empty string without NUL`,
        );
      }
      if (next && (text + suffix).indexOf(suffix) !== text.length) {
        throw new RejectError(
          `${name} contains "${suffix}", which follows it in the key: use another separator`,
        );
      }
      key += text + suffix;
    }
    const characters = [...key].length;
    if (characters > KEY_CHARACTERS_MAX) {
      throw new RejectError(`the key has ${characters} characters, but the limit is ${KEY_CHARACTERS_MAX}`);
    }
    return key;
  }
}

function find(value: Tagged, pointer: string): Tagged {
  for (const token of pointer.split("/").slice(1)) {
    if (value === null || typeof value !== "object") return null;
    if (Array.isArray(value)) value = /^(0|[1-9]\d*)$/.test(token) ? (value[Number(token)] ?? null) : null;
    else value = value[`s${token.replaceAll("~1", "/").replaceAll("~0", "~")}`] ?? null;
  }
  return value;
}

/** Returns a number's shortest exact form without an exponent. */
function plain(token: string): string {
  const [mantissa = "", exponent = "0"] = token.split(/e/i);
  const [whole = "", fraction = ""] = mantissa.replace("-", "").split(".");
  const all = whole + fraction;
  let end = all.length;
  while (all[end - 1] === "0") end--;
  const digits = all.slice(0, end).replace(/^0+/, "");
  if (!digits) return "0";
  const shift = Number(exponent) + whole.length - end;
  if (Math.abs(shift) + digits.length > DIGITS_MAX) {
    throw new RejectError(`the payload has a number with more than ${DIGITS_MAX} digits`);
  }
  const sign = token.startsWith("-") ? "-" : "";
  if (shift >= 0) return sign + digits + "0".repeat(shift);
  const padded = digits.padStart(1 - shift, "0");
  return `${sign}${padded.slice(0, shift)}.${padded.slice(shift)}`;
}

function canonical(value: Tagged, depth: number): string {
  if (depth > DEPTH_MAX) throw new RejectError(`the payload is nested deeper than ${DEPTH_MAX}`);
  if (typeof value === "string") return value.startsWith("n") ? value.slice(1) : quote(value.slice(1));
  if (value === null || typeof value === "boolean") return String(value);
  if (Array.isArray(value)) return `[${value.map((item) => canonical(item, depth + 1)).join()}]`;
  // consign sorts by UTF-8 bytes, and JavaScript by UTF-16 code units.
  const entries = Object.entries(value).sort(([a], [b]) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
  return `{${entries.map(([name, item]) => `${quote(name.slice(1))}:${canonical(item, depth + 1)}`).join()}}`;
}

function quote(text: string): string {
  if (!text.isWellFormed()) throw new RejectError("the payload has a lone surrogate, which is not UTF-8");
  const control = (character: string) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return `"${text.replace(/["\\]/g, "\\$&").replace(/[^ -\uffff]/g, control)}"`;
}
