// The port for a supervisor's probe. It needs no token, because it reveals only whether the worker is stuck.
import { once } from "node:events";
import { createServer } from "node:http";
import { WorkerError } from "./error.js";

const STUCK = "every slot has a handler that is past its timeout";

/** Listens on all addresses, and returns a function that closes the port. */
export async function serveHealth(port: number, isStuck: () => boolean): Promise<() => void> {
  const server = createServer(({ method, url = "" }, response) => {
    const send = (status: number, text: string) =>
      void response.writeHead(status, { "content-type": "text/plain; charset=utf-8" }).end(text);
    if (url.split("?")[0] !== "/health" || !["GET", "HEAD"].includes(method ?? "")) send(404, "use GET /health");
    else if (isStuck()) send(503, STUCK);
    else send(200, "ok");
  });

  await once(server.listen(port), "listening").catch(({ code }: NodeJS.ErrnoException) => {
    throw new WorkerError(`cannot listen on the health port ${port} (${code}): choose another port`);
  });
  return () => server.close().closeAllConnections();
}
