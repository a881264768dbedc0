// The marker protocol: the marker and the handler's change commit in one transaction.
import { databaseCode, isRefusal, UNIQUE_VIOLATIONS } from "./errors.js";
import { Identity, type KeyOptions } from "./identity.js";
import { RejectError, type Result } from "./result.js";
import { PAYLOAD_BYTES_MAX, type Store } from "./store.js";

// consign's own marker for a pushed message has the consumer's name. Under that name, the handler would take
// every request for a duplicate.
const PUSHED_SUFFIX = ":pushed";
const NAME_CHARACTERS_MAX = 64 - PUSHED_SUFFIX.length;
const MESSAGE_ID_BYTES_MAX = 255;
const FAILURES_MAX = 5;
const FAILING_KEYS_MAX = 1000;

const INSERT_MARKER = `INSERT INTO @consumed_operation (consumer_name, business_key, event_id, fingerprint)
  VALUES (?, ?, ?, ?)`;
const SELECT_MARKER =
  "SELECT fingerprint FROM @consumed_operation WHERE consumer_name = ? AND business_key = ?";
const BROKEN_TRANSACTION =
  "the transaction ended inside the handler: do not roll back or hide a database error";

export interface Message {
  id: string | null | undefined;
  type: string | null | undefined;
  body: Uint8Array;
}

/** Makes the business change in `tx`. It must not commit or roll back. */
export type Handler<Tx, Payload> = (tx: Tx, payload: Payload, message: Message) => Promise<unknown>;

export interface HandlerOptions<Payload> extends KeyOptions {
  /** Validates the parsed JSON, as a zod schema does. If it throws, the message is rejected. */
  schema?: { parse(payload: unknown): Payload };
}

export interface InboxOptions {
  /** Receives a line for each message that is not acknowledged. Default: `console`. */
  logger?: { warn(message: string, error: unknown): void };
}

/** A valid message, and how far its transaction has come. */
interface Delivery<Tx> {
  name: string;
  key: string;
  id: string | null;
  fingerprint: string | null;
  run(tx: Tx): Promise<unknown>;
  phase: "marker" | "handler" | "commit";
}

/** An idempotent consumer. `name` is that of the `[[consumer]]` in consign's config. */
export class Inbox<Tx> {
  readonly #handlers = new Map<string, [Identity, Handler<Tx, unknown>, (payload: unknown) => unknown]>();
  readonly #failures = new Map<string, number>();
  readonly #logger: NonNullable<InboxOptions["logger"]>;

  constructor(
    readonly name: string,
    readonly store: Store<Tx>,
    { logger = console }: InboxOptions = {},
  ) {
    if (!name || [...name].length > NAME_CHARACTERS_MAX) {
      throw new RangeError(`the consumer's name must have 1 to ${NAME_CHARACTERS_MAX} characters`);
    }
    this.#logger = logger;
  }

  /** Registers the handler of one event type. */
  on<Payload = unknown>(type: string, options: HandlerOptions<Payload>, handler: Handler<Tx, Payload>): this {
    if (this.#handlers.has(type))
      throw new Error(`consumer "${this.name}" already has a handler for "${type}"`);
    const parse = (payload: unknown) => (options.schema ? options.schema.parse(payload) : payload);
    this.#handlers.set(type, [new Identity(options), handler as Handler<Tx, unknown>, parse]);
    return this;
  }

  /** Applies a message from your own broker loop. `action` says what to do with it. Never throws. */
  handle(message: Message): Promise<Result> {
    return this.receive(message, false);
  }

  /** @internal */
  async receive(message: Message, pushed: boolean): Promise<Result> {
    let delivery: Delivery<Tx> | undefined;
    let result: Result;
    try {
      delivery = this.prepare(message, pushed);
      result = await this.apply(delivery, (work) => this.store.transaction(work));
    } catch (error) {
      result = this.#judge(delivery, error, pushed);
    }
    if (delivery && result.action !== "retry") this.#failures.delete(delivery.key);
    if (result.action !== "ack") {
      const id = JSON.stringify(message.id?.slice(0, 80));
      this.#logger.warn(
        `consumer "${this.name}": ${result.action} message ${id}: ${result.reason}`,
        result.error,
      );
    }
    return result;
  }

  /** @internal */
  prepare(message: Message, pushed: boolean): Delivery<Tx> {
    const [id, type, bytes] = [message.id || null, message.type ?? "", message.body.length];
    const registered = this.#handlers.get(type);
    if (!registered) {
      throw new RejectError(`there is no handler for the event type ${JSON.stringify(type.slice(0, 80))}`);
    }
    if (bytes > PAYLOAD_BYTES_MAX) {
      throw new RejectError(`the payload has ${bytes} bytes, but the limit is ${PAYLOAD_BYTES_MAX}`);
    }
    if (id && (Buffer.byteLength(id) > MESSAGE_ID_BYTES_MAX || id.includes("\0"))) {
      throw new RejectError(`the message id is not text of up to ${MESSAGE_ID_BYTES_MAX} bytes without NUL`);
    }
    const [identity, handler, parse] = registered;
    const notJson = "the payload is not valid JSON in UTF-8";
    const json = orReject(notJson, () => new TextDecoder("utf-8", { fatal: true }).decode(message.body));
    const parsed = orReject(notJson, (): unknown => JSON.parse(json));
    const marker = identity.of(id, type, json);
    const payload = orReject("the payload is invalid for the handler", () => parse(parsed));
    const name = pushed ? this.name + PUSHED_SUFFIX : this.name;
    return { ...marker, name, id, run: (tx) => handler(tx, payload, message), phase: "marker" };
  }

  /** @internal `begin` opens a transaction, or a savepoint in a test. */
  async apply(delivery: Delivery<Tx>, begin: Store<Tx>["transaction"]): Promise<Result> {
    const { name, key, id, fingerprint } = delivery;
    const readMarker = async (tx: Tx) => (await this.store.query(tx, SELECT_MARKER, [name, key]))[0];
    try {
      await begin(async (tx) => {
        await this.store.query(tx, INSERT_MARKER, [name, key, id, fingerprint]);
        delivery.phase = "handler";
        await delivery.run(tx);
        // After an error that the handler caught, COMMIT can report success for a rolled-back transaction.
        if ((await readMarker(tx).catch(() => undefined)) === undefined) throw new Error(BROKEN_TRANSACTION);
        delivery.phase = "commit";
      });
      return { action: "ack", outcome: "applied" };
    } catch (error) {
      if (delivery.phase !== "marker" || !UNIQUE_VIOLATIONS.has(databaseCode(error) ?? "")) throw error;
    }
    const stored = await begin(readMarker);
    if (stored === undefined) throw new Error("the marker was deleted while it was being read");
    if (fingerprint === null || fingerprint === stored) return { action: "ack", outcome: "duplicate" };
    const reason = "the business key was already applied with other content";
    return { action: "reject", outcome: "conflict", reason, error: new RejectError(reason) };
  }

  #judge(delivery: Delivery<Tx> | undefined, error: unknown, pushed: boolean): Result {
    const reject = (reason: string): Result => ({ action: "reject", outcome: "rejected", reason, error });
    const retry = (reason: string): Result => ({ action: "retry", outcome: "failed", reason, error });
    if (error instanceof RejectError) return reject(error.message);
    const code = databaseCode(error);
    const kind = error instanceof Error ? error.name : typeof error;
    if (code && delivery?.phase !== "marker" && isRefusal(code)) {
      return reject(`the database refused the change (error ${code})`);
    }
    if (code || delivery?.phase !== "handler") return retry(`the transaction failed (${code ?? kind})`);
    // consign counts the attempts of a pushed message.
    if (pushed || this.#countFailure(delivery.key) < FAILURES_MAX)
      return retry(`the handler failed (${kind})`);
    return reject(`the handler failed (${kind}) ${FAILURES_MAX} times`);
  }

  #countFailure(key: string): number {
    const count = (this.#failures.get(key) ?? 0) + 1;
    this.#failures.delete(key);
    this.#failures.set(key, count);
    const [oldest = ""] = this.#failures.keys();
    if (this.#failures.size > FAILING_KEYS_MAX) this.#failures.delete(oldest);
    return count;
  }
}

function orReject<T>(reason: string, read: () => T): T {
  try {
    return read();
  } catch (cause) {
    throw cause instanceof RejectError ? cause : new RejectError(reason, { cause });
  }
}
