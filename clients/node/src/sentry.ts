// Passes an error to the application's Sentry. In Node, Sentry's defaults report no line of a log.
//
// The package cannot import the SDK, which has another name for each framework. Since version 8, each of them keeps
// its client in a global object, through which all copies of the SDK in a process find it.
import { type Message, traceableId } from "./message.js";

interface SentryScope {
  getClient(): unknown;
  captureException(error: unknown, hint: object): unknown;
}

type Carrier = { version?: string } & Record<string, { defaultCurrentScope?: SentryScope } | undefined>;

/** Does nothing unless the application has called `Sentry.init`. It passes no payload. */
export function reportToSentry(consumer: string, error: unknown, message: Message): void {
  const carrier = (globalThis as { __SENTRY__?: Carrier }).__SENTRY__;
  const scope = carrier?.[carrier.version ?? ""]?.defaultCurrentScope;
  if (!scope?.getClient()) return;

  const tags = {
    "consign.consumer": consumer,
    "consign.event_type": message.type,
    "consign.event_id": traceableId(message),
  };
  scope.captureException(error, { captureContext: { tags } });
}
