// An idempotent consumer: it takes each message to its handler or task, and reports how that has ended.
import { Callers } from "./callers.js";
import type { Isolation } from "./driver.js";
import { FailureLog } from "./failure-log.js";
import { Failures, type RetryOptions } from "./failures.js";
import { textHeaders } from "./headers.js";
import { checkKey, fingerprintOf } from "./identity.js";
import { encode } from "./json.js";
import { type Attempt, Judge } from "./judge.js";
import { Markers, PUSHED_SUFFIX } from "./markers.js";
import { type BrokerMessage, checkId, type Message, quote } from "./message.js";
import { ack, failureOf, type Outcome, toResult } from "./outcome.js";
import { Reasons } from "./reasons.js";
import {
  type Delivery,
  type Handler,
  type HandlerOptions,
  noHandler,
  type Push,
  Registry,
  type TaskOptions,
} from "./registry.js";
import type { Result } from "./result.js";
import { Runner } from "./runner.js";
import { Runs } from "./runs.js";
import type { Begin } from "./scope.js";
import type { JoinOptions, Store } from "./store.js";
import type { Task } from "./task.js";
import { type Logger, Warnings } from "./warnings.js";
import { runWorker } from "./worker.js";
import { main } from "./worker/main.js";
import type { WorkerOptions } from "./worker/options.js";

const NAME_CHARACTERS_MAX = 64 - PUSHED_SUFFIX.length;

export interface InboxOptions extends RetryOptions {
  /** Receives warnings, and a line for each message that is not acknowledged. Default: the store's. */
  logger?: Logger;
  /**
   * Gets each failure that is logged as an error: an event's first and its last, and one of a callback. By default,
   * the inbox passes these errors to Sentry, if the application has initialized it.
   */
  onError?: (error: unknown, message: Required<Message>) => unknown;
  /** Adds an error's message, which may quote a payload, to the reason that consign stores. */
  errorMessages?: boolean;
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

/** An idempotent consumer. If you write consign's config, `name` is that of its `[[consumer]]`. */
export class Inbox<Tx> {
  /** @internal */
  readonly markers: Markers<Tx>;
  /** @internal */
  readonly registry: Registry<Tx>;
  readonly #callers = new Callers();
  readonly #failures: Failures;
  readonly #judge: Judge<Tx>;
  readonly #runner: Runner<Tx>;
  readonly #log: FailureLog;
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

    const reasons = new Reasons(options.errorMessages ?? false);
    this.markers = new Markers(store, this.#warnings, name);
    this.registry = new Registry(name, store, options.isolation, (text) => this.#warn(text));
    this.#log = new FailureLog(name, this.logger, options.onError);
    this.#judge = new Judge(this.markers, this.#failures, reasons);
    this.#runner = new Runner(name, this.markers, new Runs(store, this.markers, name), reasons, this.#log);
  }

  /** @internal */
  get logger(): Logger {
    return this.#warnings.logger;
  }

  /** @internal The hook may select a tenant's database, which need not be that of the outbox. */
  get hasOneDatabase(): boolean {
    return !this.#around;
  }

  /** Registers the handler of one event type. A handler runs in a transaction, so use it for database changes. */
  on<Payload = unknown>(type: string, options: HandlerOptions<Payload, Tx>, handler: Handler<Tx, Payload>): this {
    const run = handler as Handler<Tx, unknown>;
    this.registry.add(type, options as HandlerOptions<unknown, Tx>, { kind: "handler", run });
    return this;
  }

  /**
   * Registers the task of one event type. A task runs without a transaction, so use it for calls to other services.
   * It needs a worker or an endpoint: `handle` does not run it.
   */
  task<Payload = unknown>(type: string, options: TaskOptions<Payload, Tx>, task: Task<Tx, Payload>): this {
    const run = task as Task<Tx, unknown>;
    this.registry.add(type, options as TaskOptions<unknown, Tx>, { kind: "task", run });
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
  async handle(message: BrokerMessage): Promise<Result> {
    return toResult(await this.receive(message), this.#failures.firstDelayMs);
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
      const both = sources.map((source) => quote(source)).join(" and ");
      this.#warn(
        `once() got the same key with two functions, ${both}, so only one of them runs: name the operation in each ` +
          "key, or pass the same function",
      );
    }
    // JavaScript programs also pass null.
    const tx = this.store.chooseJoin({ ...options, tx: options.tx ?? undefined });
    const begin = tx === undefined ? this.#begin : await this.store.join(tx);
    // The work may use the transaction that was passed, which the store cannot watch.
    const isWatched = options.tx === undefined && !options.optionalTransaction;
    const watched = isWatched ? (own: Tx) => this.registry.watch("the work of once()", own, work) : work;
    return this.markers.apply(marker, begin, tx !== undefined, watched);
  }

  /** @internal Without `push`, the message is from the application's own loop. */
  async receive(received: BrokerMessage, push?: Push): Promise<Outcome> {
    const message = { ...received, headers: {} };
    if (this.skips(message)) return { ...ack(true), reason: `skipped: ${noHandler(message)}` };

    let outcome: Outcome;
    try {
      message.headers = textHeaders(received.headers ?? {});
      outcome = await this.#attemptInHook(message, push);
    } catch (error) {
      outcome = await this.#judge.afterError({ message, isPushed: Boolean(push) }, error);
    }
    this.#log.record(message, outcome);

    const failure = failureOf(outcome);
    if (failure) push?.onException?.(failure.error);
    return outcome;
  }

  /** @internal */
  skips({ type }: Message): boolean {
    return this.#skipsUnknownTypes && !this.registry.has(type ?? "");
  }

  /** @internal */
  logRefusal(reason: string): void {
    this.logger.warn(`consumer "${this.name}": refused a push, because ${reason}`);
  }

  async #attemptInHook(message: Required<Message>, push: Push | undefined): Promise<Outcome> {
    if (!this.#around) return this.#attempt(message, push);
    let outcome: Promise<Outcome> | undefined;
    try {
      await this.#around({ ...message, headers: { ...message.headers } }, async () => {
        outcome = this.#attempt(message, push);
        await outcome;
      });
      if (!outcome) throw new Error("the around hook returned without calling attempt()");
      return await outcome;
    } catch (error) {
      return this.#judge.afterHookError({ message, isPushed: Boolean(push) }, error);
    }
  }

  async #attempt(message: Required<Message>, push: Push | undefined): Promise<Outcome> {
    const attempt: Attempt = { message, isPushed: Boolean(push) };
    let outcome: Outcome;
    try {
      const delivery = this.registry.prepare(message, push);
      attempt.marker = delivery.marker;
      outcome = await this.#deliver(delivery, attempt.isPushed);
    } catch (error) {
      outcome = await this.#judge.afterError(attempt, error);
    }

    this.#judge.settle(attempt, outcome);
    return attempt.marker ? { ...outcome, key: attempt.marker.key } : outcome;
  }

  async #deliver(delivery: Delivery<Tx>, isPushed: boolean): Promise<Outcome> {
    const { message, marker, begin, limit, code } = delivery;
    if (limit && isPushed) return this.#runner.push({ ...delivery, limit });

    if (code.kind === "task") {
      const reason = `"${message.type}" is a task, which handle() cannot run: use a worker or an endpoint`;
      return { answer: "error", reason, error: new Error(reason) };
    }
    if (limit) {
      this.#warn(`attempts, backoffMs and onGiveUp of "${message.type}" apply only to pushes, so handle() ignores them`);
    }
    return ack(await this.markers.apply(marker, begin, false, (tx) => code.run(tx)));
  }

  #warn(text: string): void {
    this.#warnings.once(`consumer "${this.name}": ${text}`);
  }
}
