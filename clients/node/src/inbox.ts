// An idempotent consumer: it checks a message, runs its handler once, and decides what a failure means.
import { createHash } from "node:crypto";
import { Callers } from "./callers.js";
import type { Isolation } from "./driver.js";
import { errorKind } from "./errors.js";
import { PAYLOAD_BYTES_MAX } from "./event.js";
import { Failures, type RetryOptions } from "./failures.js";
import { textHeaders } from "./headers.js";
import { checkKey, fingerprintOf, Identity, type KeyOptions, parseWithoutRounding, withOutbox } from "./identity.js";
import { decode, encode } from "./json.js";
import { MarkerLockedError } from "./lock-wait.js";
import { type Marker, Markers, PUSHED_SUFFIX } from "./markers.js";
import { ConflictError, PartlyAppliedError, RejectError, type Result, RetryLaterError } from "./result.js";
import { type Begin, Scope, type Work } from "./scope.js";
import type { JoinOptions, Store } from "./store.js";
import { type Logger, Warnings } from "./warnings.js";
import { runWorker } from "./worker.js";
import { main } from "./worker/main.js";
import type { WorkerOptions } from "./worker/options.js";

const NAME_CHARACTERS_MAX = 64 - PUSHED_SUFFIX.length;
const MESSAGE_ID_BYTES_MAX = 255;
const QUOTED_CHARACTERS_MAX = 80;

export interface Message {
  id: string | null | undefined;
  type: string | null | undefined;
  body: Uint8Array;
  /** Always set by the inbox, with lower-case names. A pushed message has only the event's. */
  headers?: Readonly<Record<string, string>>;
}

/** The headers may be those of a broker's client: the handler gets bytes and numbers as text. */
export type BrokerMessage = Omit<Message, "headers"> & { headers?: object | null };

/** Makes the business change in `tx`, which stops working when the handler returns or throws. */
export type Handler<Tx, Payload> = (tx: Tx, payload: Payload, message: Message) => Promise<unknown>;

export interface HandlerOptions<Payload> extends KeyOptions {
  /** Validates the parsed JSON, as a zod schema does. If it throws, the message is rejected. */
  schema?: { parse(payload: unknown): Payload };
  /** Default: the inbox's. */
  isolation?: Isolation;
  /** Says that another type has the same key on purpose, so that only the first of the two is applied. */
  sharedKey?: boolean;
  /** Says that a payload may have none of the fingerprint's names. */
  optionalFingerprint?: boolean;
  /** Says that the handler may succeed without using its transaction. */
  optionalTransaction?: boolean;
}

export interface InboxOptions extends RetryOptions {
  /** Receives warnings, and a line for each message that is not acknowledged. Default: the store's. */
  logger?: Logger;
  /** The isolation level of the inbox's transactions. Default: the database's setting. */
  isolation?: Isolation;
  /** Acknowledges a message whose type has no handler. By default, that message fails. */
  skipUnknownTypes?: boolean;
  /**
   * Surrounds each attempt, before the inbox takes a connection, for example to select a tenant's database. It
   * must await `attempt`, which never throws. `once` and the test helpers do not call it.
   */
  around?: (message: Required<Message>, attempt: () => Promise<void>) => Promise<unknown>;
}

export interface OnceOptions<Tx> extends JoinOptions<Tx> {
  /** What a duplicate must share. Default: nothing is compared. */
  values?: object;
  /** The message's id, which is stored in the marker. */
  id?: string;
  /** Says that the work may succeed without using its transaction. */
  optionalTransaction?: boolean;
}

interface Registration<Tx> {
  options: HandlerOptions<unknown>;
  identity: Identity;
  begin: Begin<Tx>;
  handler: Handler<Tx, unknown>;
}

/** A valid message. */
interface Delivery<Tx> {
  marker: Marker;
  begin: Begin<Tx>;
  work: Work<Tx, unknown>;
}

class UnknownTypeError extends Error {
  override name = "UnknownTypeError";
}

/** An idempotent consumer. If you write consign's config, `name` is that of its `[[consumer]]`. */
export class Inbox<Tx> {
  /** @internal */
  readonly markers: Markers<Tx>;
  readonly #handlers = new Map<string, Registration<Tx>>();
  readonly #callers = new Callers();
  readonly #failures: Failures;
  readonly #warnings: Warnings;
  readonly #begin: Begin<Tx>;
  readonly #skipsUnknownTypes: boolean;
  readonly #around: InboxOptions["around"];

  constructor(
    readonly name: string,
    readonly store: Store<Tx>,
    options: InboxOptions = {},
  ) {
    if (!name || [...name].length > NAME_CHARACTERS_MAX) {
      throw new RangeError(`the consumer's name must have 1 to ${NAME_CHARACTERS_MAX} characters`);
    }
    this.#failures = new Failures(options);
    this.#warnings = new Warnings(options.logger ?? store.warnings.logger);
    this.#begin = store.begin(options.isolation);
    this.#skipsUnknownTypes = options.skipUnknownTypes ?? false;
    this.#around = options.around;
    this.markers = new Markers(store, this.#warnings, name);
  }

  /** @internal */
  get logger(): Logger {
    return this.#warnings.logger;
  }

  /** @internal The hook may select a tenant's database, which need not be that of the outbox. */
  get hasOneDatabase(): boolean {
    return !this.#around;
  }

  /** Registers the handler of one event type. */
  on<Payload = unknown>(type: string, options: HandlerOptions<Payload>, handler: Handler<Tx, Payload>): this {
    if (typeof options !== "object" || typeof handler !== "function") {
      throw new TypeError(`inbox.on needs options before the handler: write inbox.on("${type}", {}, handler)`);
    }
    if (this.#handlers.has(type)) {
      throw new Error(`consumer "${this.name}" already has a handler for "${type}"`);
    }
    const identity = new Identity(options);
    const begin = options.isolation ? this.store.begin(options.isolation) : this.#begin;
    for (const [otherType, other] of this.#handlers) {
      if (options.sharedKey || other.options.sharedKey || !identity.collidesWith(other.identity)) continue;
      throw new Error(
        `consumer "${this.name}": "${otherType}" and "${type}" can have the same key "${options.key}", so a ` +
          "message of one type would hide that of the other: name the operation in each key, or set sharedKey",
      );
    }
    this.#handlers.set(type, { options, identity, begin, handler: handler as Handler<Tx, unknown> });
    return this;
  }

  /**
   * Runs the handlers in this process, with `consign run` as a child process that delivers the outbox's events.
   * Resolves after SIGTERM or SIGINT has drained the worker, or when `untilIdle` is set and no work is left.
   * Otherwise it rejects with a `WorkerError`. The store's pool stays open.
   */
  runWorker(options: WorkerOptions = {}): Promise<void> {
    return runWorker(this, options);
  }

  /**
   * Makes the script a command, and ends the process with its exit code. Without arguments, the script runs the
   * worker. `config` prints the worker's config, and `status`, `trace`, `dead` and consign's other commands run
   * with that config.
   */
  main(options: WorkerOptions = {}, args: readonly string[] = process.argv.slice(2)): Promise<never> {
    return main(this, options, args);
  }

  /** Applies a message from your own broker loop. `action` says what to do with it. Never throws. */
  handle(message: BrokerMessage): Promise<Result> {
    return this.receive(message, false);
  }

  /**
   * Runs `work` in a transaction with a marker for `key`. Returns true if it ran, and false for a duplicate.
   * Throws the error of `work` or the database, a `ConflictError` or a `PartlyAppliedError`. In a joined
   * transaction, a failure rolls back the marker and the work, and nothing else. Inside a handler or another
   * transaction, you must pass the option `tx` or `independent`.
   */
  async once(
    key: string,
    work: (tx: Tx) => Promise<unknown>,
    options: OnceOptions<Tx> = {},
  ): Promise<boolean> {
    const fingerprint = options.values ? fingerprintOf(encode(options.values)) : null;
    const marker = { name: this.name, key: checkKey(key), id: checkId(options.id), fingerprint };
    const sources = this.#callers.collision(key, work);
    if (sources) {
      this.#warn(
        `once() got the same key with two functions, ${sources.map(quote).join(" and ")}, so only one of them ` +
          "runs: name the operation in each key, or pass the same function",
      );
    }
    const tx = options.tx ?? undefined; // JavaScript programs also pass null
    this.store.checkJoin({ ...options, tx });
    const begin = tx === undefined ? this.#begin : await this.store.join(tx);
    // The work may use the transaction that was passed, which the store cannot watch.
    const isWatched = options.tx === undefined && !options.optionalTransaction;
    const watched = isWatched ? this.#watch("the work of once()", work) : work;
    return this.markers.apply(marker, begin, tx !== undefined, watched);
  }

  /** @internal */
  async receive(message: BrokerMessage, pushed: boolean): Promise<Result> {
    const result = await this.#attemptInHook(message, pushed);
    if (result.action !== "ack") {
      const line = `consumer "${this.name}": ${result.action} message ${quote(message.id)}: ${result.reason}`;
      this.#warnings.logger.warn(line, result.error);
    }
    return result;
  }

  /** @internal */
  logRefusal(reason: string): void {
    this.#warnings.logger.warn(`consumer "${this.name}": refused a push, because ${reason}`);
  }

  async #attemptInHook(message: BrokerMessage, pushed: boolean): Promise<Result> {
    if (!this.#around || this.#skips(message)) return this.#attempt(message, pushed);
    let result: Promise<Result> | undefined;
    try {
      await this.#around({ ...message, headers: textHeaders(message.headers ?? {}) }, async () => {
        result = this.#attempt(message, pushed);
        await result;
      });
      if (!result) throw new Error("the around hook returned without calling attempt()");
      return await result;
    } catch (error) {
      if (error instanceof RejectError) {
        return { action: "reject", outcome: "rejected", reason: error.message, error };
      }
      const reason = `the around hook failed (${errorKind(error)})`;
      const usualDelayMs = pushed ? undefined : this.#failures.firstDelayMs;
      const retryAfterMs = error instanceof RetryLaterError ? error.delayMs : usualDelayMs;
      return { action: "retry", outcome: "failed", reason, error, retryAfterMs };
    }
  }

  #skips({ type }: BrokerMessage): boolean {
    return this.#skipsUnknownTypes && !this.#handlers.has(type ?? "");
  }

  async #attempt(message: BrokerMessage, pushed: boolean): Promise<Result> {
    let marker: Marker | undefined;
    let result: Result;
    try {
      const delivery = this.prepare(message, pushed);
      if (!delivery) return { action: "ack", outcome: "applied", reason: `skipped: ${noHandler(message)}` };
      marker = delivery.marker;
      const hasRun = await this.markers.apply(marker, delivery.begin, false, delivery.work);
      result = { action: "ack", outcome: hasRun ? "applied" : "duplicate" };
    } catch (error) {
      result = await this.#judge(message, marker, error, pushed);
    }
    if (result.action !== "retry")
      this.#failures.settle(subject(message, marker), result.outcome === "applied");
    return result;
  }

  /** @internal Returns `undefined` for a message to skip. */
  prepare(received: BrokerMessage, pushed: boolean): Delivery<Tx> | undefined {
    const type = received.type ?? "";
    const registration = this.#handlers.get(type);
    if (this.#skips(received)) return undefined;
    const id = checkId(received.id);
    if (!registration) throw new UnknownTypeError(noHandler(received));
    const bytes = received.body.length;
    if (bytes > PAYLOAD_BYTES_MAX) {
      throw new RejectError(`the payload has ${bytes} bytes, but the limit is ${PAYLOAD_BYTES_MAX}`);
    }
    const { options, identity, begin, handler } = registration;
    const notJson = "the payload is not valid JSON in UTF-8";
    const json = orReject(notJson, () => decode(received.body));
    const parsed = orReject(notJson, () => parseWithoutRounding(json));
    const { key, fingerprint, comparesNothing } = identity.of(id, type, json);
    const parse = () => (options.schema ? options.schema.parse(parsed) : parsed);
    const payload = orReject("the payload is invalid for the handler", parse);
    if (comparesNothing && !options.optionalFingerprint) {
      this.#warn(
        `a payload of "${type}" has none of the fingerprint's names (${options.fingerprint?.join(", ")}), ` +
          "so a conflict would count as a duplicate: correct the names, or set optionalFingerprint",
      );
    }
    const message = { ...received, headers: textHeaders(received.headers ?? {}) };
    const work = (tx: Tx) => handler(tx, payload, message);
    const name = pushed ? this.name + PUSHED_SUFFIX : this.name;
    const isFromQueue = pushed && message.headers["consign-source"] === "queue";
    const stored = withOutbox(fingerprint, message.headers["consign-outbox"]);
    const ownId = pushed ? message.headers["consign-event-id"] : undefined;
    return {
      marker: { name, key, id, fingerprint: stored, isPushed: pushed, isFromQueue, ownId },
      begin,
      work: options.optionalTransaction ? work : this.#watch(`the handler of "${type}"`, work),
    };
  }

  /** Warns if the work succeeds without a statement, because it has probably written somewhere else. */
  #watch(what: string, work: Work<Tx, unknown>): Work<Tx, unknown> {
    return async (tx) => {
      const root = Scope.current(this.store.driver)?.root;
      const before = root?.statements;
      await work(tx);
      if (!this.store.driver.guard || root?.statements !== before) return;
      this.#warn(
        `${what} did not use its transaction, so a retry can repeat its effects: write through tx, or set ` +
          "optionalTransaction",
      );
    };
  }

  async #judge(
    message: BrokerMessage,
    marker: Marker | undefined,
    error: unknown,
    pushed: boolean,
  ): Promise<Result> {
    const reject = (reason: string): Result => ({ action: "reject", outcome: "rejected", reason, error });
    const retry = (
      reason: string,
      retryAfterMs = pushed ? undefined : this.#failures.firstDelayMs,
    ): Result => {
      return { action: "retry", outcome: "failed", reason, error, retryAfterMs };
    };
    if (error instanceof ConflictError) {
      return { action: "reject", outcome: "conflict", reason: error.message, error };
    }
    if (error instanceof MarkerLockedError) return retry(error.message, error.delayMs);
    const isRejection = error instanceof RejectError;
    if (error instanceof PartlyAppliedError || (isRejection && !marker)) return reject(error.message);
    const probe = await this.markers.probe(marker);
    if (probe === "provisional") return reject(new PartlyAppliedError().message);
    if (isRejection) return reject(error.message);
    if (error instanceof RetryLaterError) return retry(error.message, error.delayMs);
    const kind = errorKind(error);
    if (probe === "unavailable") return retry(`the database is failing (${kind})`);
    const reason = error instanceof UnknownTypeError ? error.message : `the attempt failed (${kind})`;
    // consign counts the attempts of a pushed message. A final marker makes the next attempt a duplicate.
    if (pushed || probe === "final") return retry(reason);
    const verdict = this.#failures.record({ ...subject(message, marker), kind });
    switch (verdict.action) {
      case "retry":
        return retry(reason, verdict.delayMs);
      case "shared":
        return retry(
          `${reason}; the failure is shared with other messages, so it is retried`,
          verdict.delayMs,
        );
      case "reject":
        return reject(`${reason}; the message has failed ${verdict.count} times`);
    }
  }

  #warn(text: string): void {
    this.#warnings.once(`consumer "${this.name}": ${text}`);
  }
}

/** Identifies a message for the count of its failures. Without a handler, it has no business key. */
function subject(
  { id, type, body }: BrokerMessage,
  marker: Marker | undefined,
): { type: string; key: string } {
  return {
    type: (type ?? "").slice(0, MESSAGE_ID_BYTES_MAX),
    key:
      marker?.key ??
      (id ||
        createHash("sha256")
          .update(body ?? "")
          .digest("hex")),
  };
}

function checkId(id: string | null | undefined): string | null {
  if (id && (Buffer.byteLength(id) > MESSAGE_ID_BYTES_MAX || id.includes("\0"))) {
    throw new RejectError(`the message id is not text of up to ${MESSAGE_ID_BYTES_MAX} bytes without NUL`);
  }
  return id || null;
}

function noHandler({ type }: BrokerMessage): string {
  return `there is no handler for the event type ${quote(type)}`;
}

function quote(text: string | null | undefined): string {
  return JSON.stringify(text?.slice(0, QUOTED_CHARACTERS_MAX) ?? null);
}

function orReject<T>(reason: string, read: () => T): T {
  try {
    return read();
  } catch (cause) {
    throw cause instanceof RejectError ? cause : new RejectError(reason, { cause });
  }
}
