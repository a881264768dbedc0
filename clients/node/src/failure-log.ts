// Logs each message that has failed, and passes the failures that need attention to the application's tracker.
import { type Message, nameMessage } from "./message.js";
import { isDeadLetter, type Outcome } from "./outcome.js";
import { reportToSentry } from "./sentry.js";
import type { Logger } from "./warnings.js";

export type ErrorHook = (error: unknown, message: Required<Message>) => unknown;

export class FailureLog {
  constructor(
    private readonly consumer: string,
    private readonly logger: Logger,
    private readonly onError: ErrorHook = (error, message) => reportToSentry(consumer, error, message),
  ) {}

  record(message: Required<Message>, outcome: Outcome): void {
    if (outcome.answer === "ack") {
      const line = `${nameMessage(message)} is applied, but its task has failed after job.finish()`;
      if (outcome.late) this.#error(line, outcome.late.error, message);
      return;
    }

    const line = `${isDeadLetter(outcome) ? "reject" : "retry"} ${nameMessage(message)}: ${outcome.reason}`;
    if (outcome.isError ?? isDeadLetter(outcome)) this.#error(line, outcome.error, message);
    else this.logger.warn(this.#prefixed(line), outcome.error);
  }

  warn(message: Message, text: string, error: unknown): void {
    this.logger.warn(this.#prefixed(`${nameMessage(message)}: ${text}`), error);
  }

  #error(line: string, error: unknown, message: Required<Message>): void {
    if (this.logger.error) this.logger.error(this.#prefixed(line), error);
    else this.logger.warn(this.#prefixed(line), error);

    // A tracker that is slow or broken must not change the answer.
    new Promise((resolve) => resolve(this.onError(error, message))).catch((cause: unknown) =>
      this.warn(message, "cannot report the error to onError or Sentry", cause),
    );
  }

  #prefixed(line: string): string {
    return `consumer "${this.consumer}": ${line}`;
  }
}
