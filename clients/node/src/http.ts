// Receives the requests that consign pushes, which are signed as Standard Webhooks specifies.
import { createHmac, timingSafeEqual } from "node:crypto";
import type { IncomingMessage, ServerResponse } from "node:http";
import { unescape } from "node:querystring";
import type { Inbox } from "./inbox.js";
import { PAYLOAD_BYTES_MAX } from "./store.js";

const SECRET_BYTES_MIN = 24;
const CLOCK_SKEW_SECONDS_MAX = 300;
const TEXT = { "content-type": "text/plain; charset=utf-8" };

type Chunks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
type Reply = [status: number, text: string];

/** Returns a handler for Next.js, Hono and other servers that use `Request` and `Response`. */
export function fetchHandler<Tx>(inbox: Inbox<Tx>, secret: string): (request: Request) => Promise<Response> {
  const respond = endpoint(inbox, secret);
  return async ({ method, headers, body }) => {
    const [status, text] = await respond(method, (name) => headers.get(name) ?? "", body ?? []);
    return new Response(text || null, { status, headers: TEXT });
  };
}

/**
 * Returns a handler for Express or `node:http`. Add its route before `express.json()`, because the signature
 * covers the raw body.
 */
export function expressHandler<Tx>(
  inbox: Inbox<Tx>,
  secret: string,
): (request: IncomingMessage & { body?: unknown }, response: ServerResponse) => void {
  const respond = endpoint(inbox, secret);
  return (request, response) => {
    const send = ([status, text]: Reply) => void response.writeHead(status, TEXT).end(text);
    const raw = request.body instanceof Uint8Array ? [request.body] : undefined;
    if (!raw && request.readableEnded) return send([500, "add this route before the body parser"]);
    const chunks: Chunks = raw ?? request.iterator({ destroyOnReturn: false });
    const header = (name: string) => String(request.headers[name] ?? "");
    respond(request.method, header, chunks).then(send, () => response.destroy());
  };
}

function endpoint<Tx>(inbox: Inbox<Tx>, secret: string) {
  const key = Buffer.from(/^whsec_([A-Za-z0-9+/]+=*)$/.exec(secret.trim())?.[1] ?? "", "base64");
  if (key.length < SECRET_BYTES_MIN) {
    throw new TypeError(`the secret must be whsec_ and at least ${SECRET_BYTES_MIN} bytes in base64`);
  }
  return async (
    method: string | undefined,
    header: (name: string) => string,
    chunks: Chunks,
  ): Promise<Reply> => {
    if (method !== "POST") return [405, "use POST"];
    const body = await readBody(chunks);
    if (!body) return [413, "the body is larger than 1 MiB"];
    // Idempotency-Key has the same value as webhook-id, but the signature does not cover it.
    const id = header("webhook-id");
    const timestamp = header("webhook-timestamp");
    const digest = createHmac("sha256", key).update(`${id}.${timestamp}.`).update(body).digest("base64");
    const expected = Buffer.from(`v1,${digest}`);
    const signatures = header("webhook-signature")
      .split(" ")
      .map((each) => Buffer.from(each));
    if (
      !id ||
      !signatures.some((each) => each.length === expected.length && timingSafeEqual(each, expected))
    ) {
      return [401, "the signature is missing or wrong"];
    }
    if (!(Math.abs(Date.now() / 1000 - Number(timestamp)) <= CLOCK_SKEW_SECONDS_MAX)) {
      return [401, "the timestamp is more than five minutes off"];
    }
    const result = await inbox.receive({ id, type: unescape(header("consign-event-type")), body }, true);
    return result.action === "ack" ? [204, ""] : [result.action === "reject" ? 422 : 500, result.reason];
  };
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
