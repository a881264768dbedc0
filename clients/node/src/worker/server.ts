// Serves an inbox on a free loopback port, for the worker's own child.
import { once } from "node:events";
import { createServer, type RequestListener, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { endpoint } from "../http.js";
import type { Inbox } from "../inbox.js";
import { RunningHandlers } from "./handlers.js";
import { DEFAULT_CONCURRENCY, DEFAULT_TIMEOUT_MS, type WorkerOptions } from "./options.js";

// consign limits the time of a push. If Node closed an idle connection, consign could be reusing it just then.
const NO_TIME_LIMITS = { requestTimeout: 0, headersTimeout: 0, keepAliveTimeout: 0 };
// consign sends up to 64 KiB of an event's headers.
const HEAD_BYTES_MAX = 96 * 1024;

export class PushServer {
  readonly #server: Server;
  #running = 0;
  #onIdle = () => {};

  private constructor(respond: ReturnType<typeof endpoint>) {
    const listener: RequestListener = (request, response) => {
      this.#running++;
      respond(request.method, request.headers, request.iterator({ destroyOnReturn: false })).then(
        ({ status, headers, body }) => {
          response.writeHead(status, headers).end(body);
          this.#finishRequest();
        },
        () => {
          response.destroy();
          this.#finishRequest();
        },
      );
    };
    this.#server = createServer({ ...NO_TIME_LIMITS, maxHeaderSize: HEAD_BYTES_MAX, noDelay: true }, listener);
  }

  static async listen<Tx>(inbox: Inbox<Tx>, secret: string, options: WorkerOptions): Promise<PushServer> {
    const { concurrency = DEFAULT_CONCURRENCY, timeoutMs = DEFAULT_TIMEOUT_MS } = options;
    const handlers = new RunningHandlers(concurrency, timeoutMs);
    const server = new PushServer(endpoint(inbox, secret, handlers.admit));
    // In a cluster, as under PM2, all processes would otherwise share one port, although their secrets differ.
    await once(server.#server.listen({ port: 0, host: "127.0.0.1", exclusive: true }), "listening");
    return server;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/`;
  }

  /** A handler goes on after its connection has closed. */
  get isBusy(): boolean {
    return this.#running > 0;
  }

  /** Closes the port and all connections. Resolves when the running handlers have ended. */
  close(): Promise<void> {
    this.#server.close().closeAllConnections();
    return this.isBusy ? new Promise((resolve) => (this.#onIdle = resolve)) : Promise.resolve();
  }

  #finishRequest(): void {
    if (--this.#running === 0) this.#onIdle();
  }
}
