// Finds the URL with which consign reaches the store's tables. A guess could reach other tables or weaken TLS,
// so every doubt is an error that asks for the option `databaseUrl`.
import { isIPv6 } from "node:net";
import { escape, stringify } from "node:querystring";
import type { PoolDescription } from "../driver.js";
import { INVALID_USAGE, WorkerError } from "./error.js";

const TLS_NAME = /ssl|tls|cert|keystore|truststore|gssenc|channel_?binding/i;
/** These parameters of libpq never turn TLS on. */
const TLS_TUNING = /^(sslcompression|sslsni|sslcertmode|ssl_(min|max)_protocol_version)$/;
const DEMANDS_NOTHING = /^(false|0|no|off|none|disabled?|prefer(red)?|allow|postgres)?$/i;

export interface UrlParts {
  scheme: "postgres" | "mysql";
  host: string;
  port: number;
  user?: string;
  password?: string | null;
  database?: string;
  /** A parameter without a value is left out. */
  parameters: Record<string, string | undefined>;
}

export function deriveUrl(pool: PoolDescription | undefined): string {
  if (!pool) throw cannotDerive("the store's library does not expose its connection settings");
  return pool.url();
}

/** `URL` would reject a `#` in the password, with an error that holds the URL, and would leave a JDBC URL unchanged. */
export function withDatabase(url: string, database: string | undefined): string {
  return database ? url.replace(/^([^/]*\/\/[^/?]*)[^?]*/, `$1/${encodeURIComponent(database)}`) : url;
}

export function cannotDerive(reason: string): WorkerError {
  const advice = "pass the URL in the worker's option databaseUrl";
  return new WorkerError(
    `cannot derive the database's URL for consign, because ${reason}: ${advice}`,
    INVALID_USAGE,
  );
}

export function unknownPool(reason: string): PoolDescription {
  return {
    url() {
      throw cannotDerive(reason);
    },
  };
}

/** Throws if the library's TLS settings have a value beyond those that the caller has put into the URL. */
export function requireKnownTls(settings: object, known: readonly string[]): void {
  // pg and Knex hide a private key from `Object.keys`.
  const names = Object.getOwnPropertyNames(settings);
  const other = names.find((name) => !known.includes(name) && Reflect.get(settings, name) !== undefined);
  if (other) throw cannotDerive(`a URL cannot hold the pool's TLS setting "${other}"`);
}

/** Returns the parameters of a URL's query. */
export function queryOf(url: unknown): Record<string, string> {
  return Object.fromEntries(new URLSearchParams(typeof url === "string" ? /\?([^#]*)/.exec(url)?.[1] : ""));
}

/**
 * Takes the settings of a pool that has no TLS. Throws if one asks for TLS in a spelling that the library ignores,
 * because consign would connect without TLS too.
 */
export function refuseIgnoredTls(written: object, remedy: string): void {
  for (const [name, value] of Object.entries(written)) {
    if (!TLS_NAME.test(name) || TLS_TUNING.test(name)) continue;
    if (!value || (typeof value === "string" && DEMANDS_NOTHING.test(value))) continue;
    throw new WorkerError(
      `the pool ignores its TLS parameter "${name}", and connects without TLS: ${remedy}, or remove the parameter`,
      INVALID_USAGE,
    );
  }
}

export function formatUrl({ scheme, host, port, user, password, database, parameters }: UrlParts): string {
  const url = new URL(`${scheme}://${isIPv6(host) ? `[${host}]` : host}:${port}`);
  // The setters leave a `%` as it is.
  url.username = escape(user ?? "");
  url.password = escape(password ?? "");

  // `URL` would drop a database named `..`, and write a space in a parameter as `+`, which consign reads literally.
  const query = stringify(Object.fromEntries(Object.entries(parameters).filter(([, value]) => value)));
  return `${url.href}/${escape(database ?? "")}${query && `?${query}`}`;
}
