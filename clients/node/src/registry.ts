// An inbox's handlers and tasks, and the checks that a message must pass before one of them runs.
import type { Isolation } from "./driver.js";
import { PAYLOAD_BYTES_MAX } from "./event.js";
import { Identity, type KeyOptions, parseWithoutRounding, withOutbox } from "./identity.js";
import { explainIdleEnd } from "./idle.js";
import { decode } from "./json.js";
import { type Limit, type LimitOptions, readLimit, type TaskLimitOptions } from "./limit.js";
import { type Marker, PUSHED_SUFFIX } from "./markers.js";
import { checkId, type DeliveredMessage, type Message, nameMessage, pushAttempt, quote } from "./message.js";
import { ExplainedError } from "./reasons.js";
import { RejectError } from "./result.js";
import { type Begin, Scope, type Work } from "./scope.js";
import type { Store } from "./store.js";
import type { BoundTask, Task } from "./task.js";

/** Makes the business change in `tx`, which stops working when the handler returns or throws. */
export type Handler<Tx, Payload> = (tx: Tx, payload: Payload, message: DeliveredMessage) => Promise<unknown>;

interface CommonOptions<Payload, Tx> extends KeyOptions, LimitOptions<Payload, Tx> {
  /** Validates the parsed JSON, as a zod schema does. If it throws, the message is rejected. */
  schema?: { parse(payload: unknown): Payload };
  /** Default: the inbox's. */
  isolation?: Isolation;
  /** Says that another type has the same key on purpose, so that only the first of the two is applied. */
  sharedKey?: boolean;
  /** Says that a payload may have none of the fingerprint's names. */
  optionalFingerprint?: boolean;
}

export interface TaskOptions<Payload, Tx = unknown> extends CommonOptions<Payload, Tx>, TaskLimitOptions<Payload, Tx> {}

export interface HandlerOptions<Payload, Tx = unknown> extends CommonOptions<Payload, Tx> {
  /** Says that the handler may succeed without using its transaction. */
  optionalTransaction?: boolean;
}

type Code<Tx> = { kind: "handler"; run: Handler<Tx, unknown> } | { kind: "task"; run: Task<Tx, unknown> };

interface Registration<Tx> {
  options: HandlerOptions<unknown, Tx>;
  identity: Identity;
  begin: Begin<Tx>;
  limit: Limit<Tx> | undefined;
  code: Code<Tx>;
}

/** What a worker must know about a type. */
export interface TypeSettings {
  type: string;
  isTask: boolean;
  timeoutMs: number | undefined;
  keyHash: string;
}

/** What the receiver of a push adds to the message. An endpoint adds nothing. */
export interface Push {
  /** The worker's timeout for the message's type. */
  timeoutMs?: number;
  /** Gets the error of each failed attempt, unless the attempt has only asked for a later retry. */
  onException?: (error: unknown) => void;
}

/** A valid message. */
export interface Delivery<Tx> {
  message: Required<Message>;
  payload: unknown;
  marker: Marker;
  begin: Begin<Tx>;
  limit: Limit<Tx> | undefined;
  timeoutMs: number | undefined;
  code: { kind: "handler"; run: (tx: Tx, attempt?: number) => Promise<unknown> } | { kind: "task"; run: BoundTask<Tx> };
}

class UnknownTypeError extends ExplainedError {
  override name = "UnknownTypeError";
}

export class Registry<Tx> {
  readonly #registrations = new Map<string, Registration<Tx>>();

  constructor(
    private readonly consumer: string,
    private readonly store: Store<Tx>,
    private readonly isolation: Isolation | undefined,
    private readonly warn: (text: string) => void,
  ) {}

  add(type: string, options: HandlerOptions<unknown, Tx>, code: Code<Tx>): void {
    if (typeof options !== "object" || typeof code.run !== "function") {
      const call = code.kind === "task" ? "inbox.task" : "inbox.on";
      throw new TypeError(`${call} needs options before the ${code.kind}: write ${call}("${type}", {}, ${code.kind})`);
    }
    if (this.has(type)) throw new Error(`consumer "${this.consumer}" already has a handler for "${type}"`);

    const identity = new Identity(options);
    const limit = readLimit(type, options, code.kind === "task");
    const begin = explainIdleEnd(this.store, this.store.beginUntimed(options.isolation ?? this.isolation));

    for (const [otherType, other] of this.#registrations) {
      if (options.sharedKey || other.options.sharedKey || !identity.collidesWith(other.identity)) continue;
      throw new Error(
        `consumer "${this.consumer}": "${otherType}" and "${type}" can have the same key "${options.key}", so a ` +
          "message of one type would hide that of the other: name the operation in each key, or set sharedKey",
      );
    }
    this.#registrations.set(type, { options, identity, begin, limit, code });
  }

  has(type: string): boolean {
    return this.#registrations.has(type);
  }

  get types(): TypeSettings[] {
    return [...this.#registrations].map(([type, { code, options, identity }]) => {
      return { type, isTask: code.kind === "task", timeoutMs: options.timeoutMs, keyHash: identity.hashKey() };
    });
  }

  /** Throws a `RejectError` for an invalid message. Without `push`, the message is from the application's loop. */
  prepare(message: Required<Message>, push?: Push): Delivery<Tx> {
    const type = message.type ?? "";
    const id = checkId(message.id);
    const registration = this.#registrations.get(type);
    if (!registration) throw new UnknownTypeError(noHandler(message));
    const bytes = message.body.length;
    if (bytes > PAYLOAD_BYTES_MAX) {
      throw new RejectError(`the payload has ${bytes} bytes, but the limit is ${PAYLOAD_BYTES_MAX}`);
    }

    const { options, identity, begin, limit } = registration;
    const notJson = "the payload is not valid JSON in UTF-8";
    const json = orReject(notJson, () => decode(message.body));
    const parsed = orReject(notJson, () => parseWithoutRounding(json));
    const { key, fingerprint, comparesNothing, typed } = identity.of(id, type, json);
    const parse = () => (options.schema ? options.schema.parse(parsed) : parsed);
    const payload = orReject("the payload is invalid for the handler", parse);
    if (comparesNothing && !options.optionalFingerprint) {
      this.warn(
        `a payload of "${type}" has none of the fingerprint's names (${options.fingerprint?.join(", ")}), ` +
          "so a conflict would count as a duplicate: correct the names, or set optionalFingerprint",
      );
    }

    const marker = {
      name: push ? this.consumer + PUSHED_SUFFIX : this.consumer,
      key,
      id,
      fingerprint: withOutbox(fingerprint, message.headers["consign-outbox"]),
      typed,
      isPushed: Boolean(push),
      isFromQueue: push && message.headers["consign-source"] === "queue",
      ownId: push && message.headers["consign-event-id"],
      messageName: nameMessage(message),
    };
    const code = this.#bind(registration, message, payload, push);
    return { message, payload, marker, begin, limit, timeoutMs: options.timeoutMs ?? push?.timeoutMs, code };
  }

  /** Warns if the work succeeds without a statement, because it has probably written somewhere else. */
  async watch(what: string, tx: Tx, work: Work<Tx, unknown>): Promise<void> {
    const root = Scope.current(this.store.driver)?.root;
    const before = root?.statements;
    await work(tx);
    if (!this.store.driver.guard || root?.statements !== before) return;
    this.warn(
      `${what} did not use its transaction, so a retry can repeat its effects: use inbox.task for a call to ` +
        "another service, write through tx, or set optionalTransaction",
    );
  }

  #bind({ code, options }: Registration<Tx>, message: Message, payload: unknown, push?: Push): Delivery<Tx>["code"] {
    if (code.kind === "task") return { kind: "task", run: (job) => code.run(payload, job) };

    const run = (tx: Tx, attempt = push && pushAttempt(message)) => {
      const work = () => code.run(tx, payload, attempt ? { ...message, attempt } : message);
      return options.optionalTransaction ? work() : this.watch(`the handler of "${message.type}"`, tx, work);
    };
    return { kind: "handler", run };
  }
}

export function noHandler({ type }: Message): string {
  return `there is no handler for the event type ${quote(type)}`;
}

function orReject<T>(reason: string, read: () => T): T {
  try {
    return read();
  } catch (cause) {
    throw cause instanceof RejectError ? cause : new RejectError(reason, { cause });
  }
}
