// Finds the URL with which consign reaches the store's tables. A guess could reach other tables or weaken TLS,
// so every doubt is an error that asks for the option `databaseUrl`.
import { isIPv6 } from "node:net";
import { escape, stringify } from "node:querystring";
import type { PoolDescription } from "../driver.js";
import { INVALID_USAGE, WorkerError } from "./error.js";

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

export function formatUrl({ scheme, host, port, user, password, database, parameters }: UrlParts): string {
  const url = new URL(`${scheme}://${isIPv6(host) ? `[${host}]` : host}:${port}`);
  // The setters leave a `%` as it is.
  url.username = escape(user ?? "");
  url.password = escape(password ?? "");

  // `URL` would drop a database named `..`, and write a space in a parameter as `+`, which consign reads literally.
  const query = stringify(Object.fromEntries(Object.entries(parameters).filter(([, value]) => value)));
  return `${url.href}/${escape(database ?? "")}${query && `?${query}`}`;
}
