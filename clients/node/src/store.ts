import { randomUUID } from "node:crypto";
import { createRequire } from "node:module";
import type * as OpenTelemetry from "@opentelemetry/api";

export const PAYLOAD_BYTES_MAX = 2 ** 20;
const HEADERS_BYTES_MAX = 8192;

export interface OutboxEvent {
  /** Up to 64 characters. */
  type: string;
  /** Written with `JSON.stringify`, up to 1 MiB. */
  payload: unknown;
  /** The entity that the event is about. Ordered mode keeps the order of each aggregate's events. */
  aggregateId?: string | number | bigint;
  aggregateType?: string;
  aggregateVersion?: number | bigint;
  /** Default: a random UUID. */
  id?: string;
  /** Message headers. The active OpenTelemetry span is added, unless you pass `traceparent`. */
  headers?: Readonly<Record<string, string>>;
}

export interface StoreOptions {
  /** The schema of consign's tables, if it is not the connection's default. */
  schema?: string;
}

/** What a store needs from a database library. Implement it for a library that has no adapter. */
export interface Driver<Tx> {
  dialect: "postgres" | "mysql";
  /** Resolves only after a successful COMMIT, and rolls back if `work` throws. */
  transaction<T>(work: (tx: Tx) => Promise<T>): Promise<T>;
  /** Runs `work` in a savepoint, for the test helpers. Needed only if `query` cannot run SAVEPOINT. */
  savepoint?<T>(tx: Tx, work: (tx: Tx) => Promise<T>): Promise<T>;
  isInTransaction(tx: Tx): boolean | Promise<boolean>;
  /** Runs a statement, and returns the rows of a SELECT. */
  query(tx: Tx, sql: string, values: (string | number | bigint | null)[]): Promise<Record<string, unknown>[]>;
}

/** consign's tables in your database. `Tx` is your library's transaction. */
export class Store<Tx> {
  readonly #driver: Driver<Tx>;
  readonly #prefix: string;

  constructor(driver: Driver<Tx>, { schema }: StoreOptions = {}) {
    if (schema !== undefined && !/^[a-z_][a-z0-9_]{0,62}$/.test(schema)) {
      throw new TypeError(`invalid schema "${schema}": use up to 63 lower-case letters, digits and _`);
    }
    this.#driver = driver;
    this.#prefix = schema ? `${schema}.` : "";
  }

  /** Commits if `work` resolves, and rolls back if it throws. */
  transaction<T>(work: (tx: Tx) => Promise<T>): Promise<T> {
    return this.#driver.transaction(work);
  }

  /** Writes an event in the transaction `tx`, and returns the event's id. */
  async emit(tx: Tx, event: OutboxEvent): Promise<string> {
    const id = event.id ?? randomUUID();
    const hasParent = Object.keys(event.headers ?? {}).some((name) => name.toLowerCase() === "traceparent");
    const headers = { ...event.headers, ...(hasParent ? {} : traceContext()) };
    const values = [
      text("id", id, 64),
      text("type", event.type, 64),
      text("aggregateType", event.aggregateType, 64),
      text("aggregateId", event.aggregateId, 128),
      event.aggregateVersion ?? null,
      json("the payload", event.payload, PAYLOAD_BYTES_MAX),
      Object.keys(headers).length > 0 ? json("the JSON of the headers", headers, HEADERS_BYTES_MAX) : null,
    ];
    if (!(await this.#driver.isInTransaction(tx))) {
      throw new Error("call emit() with the open transaction of the business change");
    }
    const columns = "event_id, event_type, aggregate_type, aggregate_id, aggregate_version, payload, headers";
    await this.query(tx, `INSERT INTO @outbox_event (${columns}) VALUES (?, ?, ?, ?, ?, ?, ?)`, values);
    return id;
  }

  /** @internal */
  async savepoint<T>(tx: Tx, work: (tx: Tx) => Promise<T>): Promise<T> {
    if (this.#driver.savepoint) return this.#driver.savepoint(tx, work);
    await this.query(tx, "SAVEPOINT consign_delivery");
    try {
      return await work(tx);
    } catch (error) {
      await this.query(tx, "ROLLBACK TO SAVEPOINT consign_delivery");
      throw error;
    }
  }

  /** @internal Runs a statement with `?` for values and `@` before the table. Returns its first column. */
  async query(
    tx: Tx,
    sql: string,
    values: Parameters<Driver<Tx>["query"]>[2] = [],
  ): Promise<(string | null)[]> {
    let position = 0;
    if (this.#driver.dialect === "postgres") sql = sql.replaceAll("?", () => `$${++position}`);
    const rows = await this.#driver.query(tx, sql.replace("@", this.#prefix), values);
    const cells = rows.map((row) => Object.values(row)[0] as string | Uint8Array | null);
    return cells.map((cell) => (cell instanceof Uint8Array ? Buffer.from(cell).toString() : cell));
  }
}

/** MySQL without strict mode would truncate a longer value. */
function text(name: string, value: string | number | bigint | undefined, limit: number): string | null {
  if (value === undefined) return null;
  const characters = [...String(value)].length;
  if (characters < 1 || characters > limit) {
    throw new RangeError(`${name} has ${characters} characters, but must have 1 to ${limit}`);
  }
  return String(value);
}

function json(what: string, value: unknown, bytesMax: number): string {
  const encoded = JSON.stringify(value ?? null);
  const bytes = Buffer.byteLength(encoded);
  if (bytes > bytesMax) throw new RangeError(`${what} has ${bytes} bytes, but the limit is ${bytesMax}`);
  return encoded;
}

const telemetry = (() => {
  try {
    return createRequire(import.meta.url)("@opentelemetry/api") as typeof OpenTelemetry;
  } catch {
    return undefined; // an optional dependency
  }
})();

function traceContext(): Record<string, string> {
  const span = telemetry?.trace.getActiveSpan()?.spanContext();
  if (!span || !telemetry?.isSpanContextValid(span)) return {};
  const traceparent = `00-${span.traceId}-${span.spanId}-${span.traceFlags.toString(16).padStart(2, "0")}`;
  const tracestate = span.traceState?.serialize();
  return tracestate ? { traceparent, tracestate } : { traceparent };
}
