// Receives the requests that consign pushes, which are signed as Standard Webhooks specifies.
//
// That signature covers only the id, the time and the body. Consign-Signature covers the type and the headers.
import { createHmac, timingSafeEqual } from "node:crypto";
import type { IncomingMessage, ServerResponse } from "node:http";
import { escape, unescape } from "node:querystring";
import { PAYLOAD_BYTES_MAX } from "./event.js";
import { textHeaders } from "./headers.js";
import type { Inbox } from "./inbox.js";
import { isDeadLetter, type Outcome } from "./outcome.js";
import type { Push } from "./registry.js";

const SECRET_BYTES_MIN = 24;
const CLOCK_SKEW_SECONDS_MAX = 300;
const OLD_SENDER = "the request has no Consign-Signature: upgrade consign to the version of this package";
const PARSED_BODY =
  "the signature covers the raw body, but a parser has consumed it: add this route before the body parser, " +
  "or keep the bytes, as NestJS does with rawBody: true";

type Chunks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

/** The response to a pushed message. */
export interface Reply {
  status: number;
  headers: Record<string, string>;
  body: string;
}

/**
 * Returns the endpoint as a function of a POST request's headers and raw body, for Fastify and any other
 * server.
 */
export function rawHandler<Tx>(
  inbox: Inbox<Tx>,
  secret: string,
): (headers: object, body: Uint8Array | undefined) => Promise<Reply> {
  const respond = endpoint(inbox, secret);
  return async (headers, body) => {
    if (ArrayBuffer.isView(body)) return respond("POST", headers, [body]);
    // Servers do not call their parsers for an empty body.
    const isEmpty = textHeaders(headers)["content-length"] === "0";
    return isEmpty ? respond("POST", headers, []) : reply(500, PARSED_BODY);
  };
}

/** Returns a handler for Hono, the App Router of Next.js, and other servers that use `Request` and `Response`. */
export function fetchHandler<Tx>(inbox: Inbox<Tx>, secret: string): (request: Request) => Promise<Response> {
  const respond = endpoint(inbox, secret);
  return async (request) => {
    const { status, headers, body } = await respond(request.method, request.headers, request.body ?? []);
    return new Response(body || null, { status, headers });
  };
}

/**
 * Returns a handler for Express, NestJS or `node:http`. The signature covers the raw body, so add the route
 * before `express.json()`, or keep the bytes in `request.rawBody`.
 */
export function expressHandler<Tx>(
  inbox: Inbox<Tx>,
  secret: string,
): (request: IncomingMessage & { body?: unknown; rawBody?: unknown }, response: ServerResponse) => void {
  const respond = endpoint(inbox, secret);
  return (request, response) => {
    const send = ({ status, headers, body }: Reply) => void response.writeHead(status, headers).end(body);
    const raw = [request.rawBody, request.body].find((each): each is Uint8Array => ArrayBuffer.isView(each));
    if (!raw && request.readableEnded) return send(reply(500, PARSED_BODY));
    const chunks: Chunks = raw ? [raw] : request.iterator({ destroyOnReturn: false });
    respond(request.method, request.headers, chunks).then(send, () => response.destroy());
  };
}

/** @internal `admit` surrounds the handling of each verified request. */
export function endpoint<Tx>(
  inbox: Inbox<Tx>,
  secret: string,
  admit: (type: string, handle: (push: Push) => Promise<Reply>) => Promise<Reply> = (_, handle) => handle({}),
) {
  const key = Buffer.from(/^whsec_([A-Za-z0-9+/]+=*)$/.exec(secret.trim())?.[1] ?? "", "base64");
  if (key.length < SECRET_BYTES_MIN) {
    throw new TypeError(`the secret must be whsec_ and at least ${SECRET_BYTES_MIN} bytes in base64`);
  }
  return async (method: string | undefined, received: object, chunks: Chunks): Promise<Reply> => {
    if (method !== "POST") return reply(405, "use POST");
    const body = await readBody(chunks);
    if (!body) return reply(413, "the body is larger than 1 MiB");
    const headers = textHeaders(received);
    // Idempotency-Key has the same value as webhook-id, but the signature does not cover it.
    const id = headers["webhook-id"] ?? "";
    const timestamp = headers["webhook-timestamp"] ?? "";
    if (!id || !isSigned(key, headers["webhook-signature"] ?? "", `${id}.${timestamp}.`, body)) {
      return reply(401, "the signature is missing or wrong");
    }

    const headerSignatures = headers["consign-signature"];
    if (headerSignatures === undefined) {
      inbox.logRefusal(OLD_SENDER);
      return reply(401, OLD_SENDER);
    }
    const covered = [headers["consign-event-type"] ?? "", headers["consign-headers"] ?? ""];
    if (!isSigned(key, headerSignatures, ["consign", id, timestamp, ...covered].join("\n"))) {
      return reply(401, "the signature of the type and the headers is wrong");
    }

    if (!(Math.abs(Date.now() / 1000 - Number(timestamp)) <= CLOCK_SKEW_SECONDS_MAX)) {
      return reply(401, "the timestamp is more than five minutes off");
    }
    const type = unescape(headers["consign-event-type"] ?? "");
    const message = { id, type, body, headers: eventHeaders(headers) };
    return admit(type, async (push) => answer(await inbox.receive(message, push)));
  };
}

function answer(outcome: Outcome): Reply {
  const headers: Record<string, string> = {};
  if (outcome.key !== undefined) headers["consign-key"] = escape(outcome.key);
  if (outcome.answer === "ack") {
    return reply(204, "", { ...headers, "consign-result": outcome.reason ? "skipped" : outcome.outcome });
  }

  headers["consign-result"] = outcome.answer;
  if (outcome.delayMs !== undefined) headers["retry-after"] = String(Math.ceil(outcome.delayMs / 1000));
  return reply(isDeadLetter(outcome) ? 422 : 500, outcome.reason, headers);
}

function isSigned(key: Buffer, signatures: string, ...content: (string | Uint8Array)[]): boolean {
  const hmac = createHmac("sha256", key);
  for (const part of content) hmac.update(part);
  const expected = Buffer.from(`v1,${hmac.digest("base64")}`);
  const received = signatures.split(" ").map((each) => Buffer.from(each));
  return received.some((each) => each.length === expected.length && timingSafeEqual(each, expected));
}

/** Returns the event's own headers, which consign sends as a JSON object. */
function eventHeaders(request: Record<string, string>): Record<string, string> {
  let event: unknown;
  try {
    event = JSON.parse(request["consign-headers"] ?? "{}");
  } catch {
    return {};
  }
  if (typeof event !== "object" || event === null || Array.isArray(event)) return {};
  return textHeaders(new Map(Object.entries(event).filter(([, value]) => typeof value === "string")));
}

/** @internal */
export function reply(status: number, body: string, headers: Record<string, string> = {}): Reply {
  return { status, headers: { "content-type": "text/plain; charset=utf-8", ...headers }, body };
}

/** Returns `undefined` as soon as the body exceeds the limit. */
async function readBody(chunks: Chunks): Promise<Buffer | undefined> {
  const parts: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of chunks) {
    bytes += chunk.length;
    if (bytes > PAYLOAD_BYTES_MAX) return undefined;
    parts.push(chunk);
  }
  return Buffer.concat(parts);
}
