// Business keys and fingerprints, as consign computes them. clients/conformance/vectors.json has examples.
import { createHash } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { RejectError } from "./result.js";

export const KEY_CHARACTERS_MAX = 128;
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

const CONTENT_DIGITS = 48;
const KEY_HASH_DIGITS = 12;
const OUTBOX_DIGITS = 15;
const TYPED_DIGITS = 15;
/** Starts the default fingerprint of consign's own consumers, which also covers the type. */
const OTHER_KIND = "content:";
const STORED_TYPED = new RegExp(`(?:^${OTHER_KIND}|#)(.{${TYPED_DIGITS}})`);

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

  /** Returns a text that changes with the key or the source of a value, but not with a binding's name. */
  hashKey(): string {
    const source = (name: string) => (/^event_(id|type)$/.test(name) ? name : (this.#pointers.get(name) ?? `/${name}`));
    const parts = this.#parts.map((part, index) => (index % 2 === 1 ? source(part) : part));
    return sha256(parts.join("\n")).slice(0, KEY_HASH_DIGITS);
  }

  /** Returns true if messages of two types would get the same key from equal values, under whatever names. */
  collidesWith(other: Identity): boolean {
    const isBuiltIn = (part: string, index: number) => index % 2 === 1 && /^event_(id|type)$/.test(part);
    if (this.#parts.some(isBuiltIn) || other.#parts.some(isBuiltIn)) return false;
    const isText = (_: string, index: number) => index % 2 === 0;
    return isDeepStrictEqual(this.#parts.filter(isText), other.#parts.filter(isText));
  }

  /**
   * `json` must be valid. Throws a `RejectError` if the message has no valid key. `comparesNothing` says that
   * the fingerprint has names, and that the payload has none of them. `typed` is a hash of the payload and the type,
   * if the key has the event's id, which two producers can share.
   */
  of(
    id: string | null,
    type: string,
    json: string,
  ): { key: string; fingerprint: string | null; comparesNothing: boolean; typed?: string } {
    const payload = parseExactly(json);
    let content = canonical(payload, 0);
    const value = (name: string): Tagged | undefined => {
      if (name === "event_id") return id && `s${id}`;
      if (name === "event_type") return `s${type}`;
      return find(payload, this.#pointers.get(name) ?? `/${name}`);
    };
    const key = this.#render(value);
    const names = this.#fingerprint;
    if (names?.length === 0) return { key, fingerprint: null, comparesNothing: false };
    if (names)
      content = canonical(Object.fromEntries(names.map((name) => [`s${name}`, value(name) ?? null])), -1);
    const comparesNothing = names?.every((name) => value(name) === undefined) ?? false;
    const fingerprint = sha256(content);
    const hasEventId = this.#parts.some((part, index) => index % 2 === 1 && part === "event_id");
    const typed = !names && hasEventId ? hashWithType(fingerprint, type) : undefined;
    return { key, fingerprint, comparesNothing, typed };
  }

  #render(value: (name: string) => Tagged | undefined): string {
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
    return checkKey(key);
  }
}

/** Returns the business key, or throws a `RejectError`. */
export function checkKey(key: string): string {
  if (typeof key !== "string" || !key || key.includes("\0") || !key.isWellFormed()) {
    throw new RejectError("the key must be non-empty text without NUL");
  }
  const characters = [...key].length;
  if (characters > KEY_CHARACTERS_MAX) {
    throw new RejectError(`the key has ${characters} characters, but the limit is ${KEY_CHARACTERS_MAX}`);
  }
  return key;
}

/** Returns the fingerprint of valid JSON. */
export function fingerprintOf(json: string): string {
  return sha256(canonical(parseExactly(json), 0));
}

/** Ends the fingerprint with a hash of the outbox's name, because two tenants can have the same key. */
export function withOutbox(fingerprint: string | null, outbox: string | undefined): string | null {
  if (!outbox) return fingerprint;
  return `${(fingerprint ?? "").slice(0, CONTENT_DIGITS)}@${sha256(outbox).slice(0, OUTBOX_DIGITS)}`;
}

/** Returns the first digits of the default fingerprint of consign's own consumers. */
function hashWithType(fingerprint: string, type: string): string {
  return sha256(`fingerprint=${fingerprint}${type}`).slice(OTHER_KIND.length, OTHER_KIND.length + TYPED_DIGITS);
}

/** Returns what a marker stores. The column has room for the hash of either the outbox or the type. */
export function withType(fingerprint: string | null, typed: string | undefined): string | null {
  if (!fingerprint || !typed || fingerprint.includes("@")) return fingerprint;
  return `${fingerprint.slice(0, CONTENT_DIGITS)}#${typed}`;
}

/** Compares each of the type, the content and the outbox that both sides know. */
export function isSameOperation(fingerprint: string | null, typed: string | undefined, stored: string | null): boolean {
  const storedTyped = STORED_TYPED.exec(stored ?? "")?.[1];
  if (typed && storedTyped && typed !== storedTyped) return false;

  const [content = "", outbox] = (fingerprint ?? "").split("@");
  const [storedContent = "", storedOutbox] = (stored ?? "").split("@");
  const isComparable = content && storedContent && !storedContent.startsWith(OTHER_KIND);
  const hasSameContent =
    !isComparable || content.slice(0, CONTENT_DIGITS) === storedContent.slice(0, CONTENT_DIGITS);
  return hasSameContent && (!outbox || !storedOutbox || outbox === storedOutbox);
}

function sha256(text: string): string {
  return createHash("sha256").update(text).digest("hex");
}

/** JSON.parse rounds large numbers, and shows a reviver their source only from Node 21 on. */
function parseExactly(json: string): Tagged {
  const tag = (token: string) => (token.startsWith('"') ? `"s${token.slice(1)}` : `"n${plain(token)}"`);
  return JSON.parse(json.replace(STRING_OR_NUMBER, tag)) as Tagged;
}

/**
 * Like `JSON.parse`, but an integer outside the safe range becomes a string, as a bigint does in `encode`. A float
 * such as 6.02e23 stays a number if that keeps all its digits.
 */
export function parseWithoutRounding(json: string): unknown {
  const parsed: unknown = JSON.parse(json); // the quotes could make invalid JSON valid
  const quoted = json.replace(STRING_OR_NUMBER, (token) => {
    if (token.startsWith('"') || Math.abs(Number(token)) <= Number.MAX_SAFE_INTEGER) return token;
    const digits = plain(token);
    const isFloat = digits.includes(".") || (/e/i.test(token) && plain(String(Number(token))) === digits);
    return isFloat ? token : `"${digits}"`;
  });
  return quoted === json ? parsed : JSON.parse(quoted);
}

function find(payload: Tagged, pointer: string): Tagged | undefined {
  let value: Tagged | undefined = payload;
  for (const token of pointer.split("/").slice(1)) {
    if (value === null || typeof value !== "object") return undefined;
    if (Array.isArray(value)) value = /^(0|[1-9]\d*)$/.test(token) ? value[Number(token)] : undefined;
    else value = value[`s${token.replaceAll("~1", "/").replaceAll("~0", "~")}`];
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
