// Serves an inbox on a free loopback port, for the worker's own child.
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type { endpoint } from "../http.js";

// consign limits the time of a push. If Node closed an idle connection, consign could be reusing it just then.
const NO_TIME_LIMITS = { requestTimeout: 0, headersTimeout: 0, keepAliveTimeout: 0 };
// consign sends up to 64 KiB of an event's headers.
const HEAD_BYTES_MAX = 96 * 1024;

export class PushServer {
  readonly #server = createServer({ ...NO_TIME_LIMITS, maxHeaderSize: HEAD_BYTES_MAX, noDelay: true });
  #running = 0;
  #onIdle = () => {};

  /** The port comes first, because the config that limits the handlers has its URL. */
  static async listen(): Promise<PushServer> {
    const server = new PushServer();
    // In a cluster, as under PM2, all processes would otherwise share one port, although their secrets differ.
    await once(server.#server.listen({ port: 0, host: "127.0.0.1", exclusive: true }), "listening");
    return server;
  }

  serve(respond: ReturnType<typeof endpoint>): void {
    this.#server.on("request", (request, response) => {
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
    });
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
