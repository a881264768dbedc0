// The statements that write an event to the outbox.
import { createRequire } from "node:module";
import type * as OpenTelemetry from "@opentelemetry/api";
import type { Dialect, Value } from "./driver.js";
import { newEventId } from "./event-id.js";
import { encode } from "./json.js";

export const PAYLOAD_BYTES_MAX = 2 ** 20;
export const ID_CHARACTERS_MAX = 64;
const HEADERS_BYTES_MAX = 8192;
// These keep a statement below each driver's limit on parameters, and below MySQL's `max_allowed_packet`.
const STATEMENT_ROWS_MAX = 1000;
const STATEMENT_CHARACTERS_MAX = 2 ** 20;
const DELAY_MS_MAX = 365 * 24 * 60 * 60 * 1000;

// The database's clock decides, as it does for the relay.
export const NOW = { postgres: "statement_timestamp()", mysql: "NOW(6)" };
const AFTER_MICROSECONDS = {
  postgres: `${NOW.postgres} + CAST(? AS DOUBLE PRECISION) * INTERVAL '1 microsecond'`,
  mysql: `${NOW.mysql} + INTERVAL ? MICROSECOND`,
};

export interface OutboxEvent {
  /** Up to 64 characters. */
  type: string;
  /**
   * Up to 1 MiB, written as by `JSON.stringify`. A bigint becomes a string, a Map an object, and a Set an
   * array. For serialized JSON, pass `rawJson(text)`.
   */
  payload: unknown;
  /** The entity that the event is about. Ordered mode keeps the order of each aggregate's events. */
  aggregateId?: string | number | bigint | null;
  aggregateType?: string | null;
  aggregateVersion?: number | bigint | null;
  /** Default: a version 7 UUID. The default ids of one thread rise strictly. */
  id?: string;
  /** Message headers. The active OpenTelemetry span is added, unless you pass `traceparent`. */
  headers?: Readonly<Record<string, string>>;
  /** The time before which the event is not published, up to 365 days. A negative delay means now. */
  delayMs?: number;
  /** Replaces the routing key of the event's route. Up to 255 characters. */
  routingKey?: string;
  /** Sent as a header, and available in routing keys. Up to 128 characters. */
  businessKey?: string;
}

/** An event's values by column. That of `available_at` is the delay in microseconds. */
export type EventRow = { event_id: string; payload: string; headers: string | null } & Record<string, Value>;

/** Checks and serializes the event. */
export function eventRow(event: OutboxEvent): EventRow {
  const id = event.id ?? newEventId();
  text("id", id, ID_CHARACTERS_MAX);
  const hasParent = Object.keys(event.headers ?? {}).some((name) => name.toLowerCase() === "traceparent");
  const headers = { ...event.headers, ...(hasParent ? {} : traceContext()) };
  const optional = {
    route_key: text("routingKey", event.routingKey, 255),
    business_key: text("businessKey", event.businessKey, 128),
    available_at: microseconds(event.delayMs ?? null),
  };
  return {
    event_id: String(id),
    event_type: text("type", event.type, 64),
    aggregate_type: text("aggregateType", event.aggregateType, 64),
    aggregate_id: text("aggregateId", event.aggregateId, 128),
    aggregate_version: event.aggregateVersion ?? null,
    payload: json("the payload", event.payload, PAYLOAD_BYTES_MAX),
    headers: Object.keys(headers).length ? json("the JSON of the headers", headers, HEADERS_BYTES_MAX) : null,
    // A table may lack the columns that its producers do not use.
    ...Object.fromEntries(Object.entries(optional).filter(([, value]) => value !== null)),
  };
}

interface Insert {
  sql: string;
  values: Value[];
  /** A single row has one of eight texts. The text of several depends on their number and their values. */
  isReusable: boolean;
}

/** Returns the statements that insert the rows in their order. */
export function* eventInserts(rows: readonly EventRow[], dialect: Dialect): Generator<Insert> {
  let batch: EventRow[] = [];
  let characters = 0;
  for (const row of rows) {
    batch.push(row);
    characters += row.payload.length + (row.headers?.length ?? 0);
    if (batch.length < STATEMENT_ROWS_MAX && characters < STATEMENT_CHARACTERS_MAX) continue;
    yield insert(batch, dialect);
    batch = [];
    characters = 0;
  }
  if (batch.length) yield insert(batch, dialect);
}

function insert(rows: readonly EventRow[], dialect: Dialect): Insert {
  const isReusable = rows.length === 1;
  const columns = [...new Set(rows.flatMap(Object.keys))];
  const values: Value[] = [];
  const expression = (column: string, value: Value | undefined) => {
    if (value === undefined) return "DEFAULT";
    if (value === null && !isReusable) return "NULL";
    values.push(value);
    return column === "available_at" ? AFTER_MICROSECONDS[dialect] : "?";
  };

  const tuples = rows.map((row) => `(${columns.map((column) => expression(column, row[column])).join(", ")})`);
  return { sql: `INSERT INTO @outbox_event (${columns.join(", ")}) VALUES ${tuples.join(", ")}`, values, isReusable };
}

/** MySQL without strict mode would truncate a longer value. */
function text(name: string, value: Value | undefined, limit: number): string | null {
  if (value === undefined || value === null) return null;
  const characters = [...String(value)].length;
  if (characters < 1 || characters > limit) {
    throw new RangeError(`${name} has ${characters} characters, but must have 1 to ${limit}`);
  }
  return String(value);
}

function json(what: string, value: unknown, bytesMax: number): string {
  const encoded = encode(value);
  const bytes = Buffer.byteLength(encoded);
  if (bytes > bytesMax) throw new RangeError(`${what} has ${bytes} bytes, but the limit is ${bytesMax}`);
  return encoded;
}

function microseconds(delayMs: number | null): number | null {
  if (delayMs === null) return null;
  if (!(delayMs <= DELAY_MS_MAX)) {
    throw new RangeError(`delayMs is ${delayMs}, but must be a number up to ${DELAY_MS_MAX} (365 days)`);
  }
  return Math.round(Math.max(delayMs, 0) * 1000);
}

const telemetry = (() => {
  try {
    return createRequire(__filename)("@opentelemetry/api") as typeof OpenTelemetry;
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
