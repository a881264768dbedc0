import type { AddressInfo } from "node:net";
import { type Inbox, rawHandler } from "consign-outbox";
import Fastify from "fastify";

export async function listenWithFastify<Tx>(inbox: Inbox<Tx>, secret: string): Promise<number> {
  const app = Fastify();
  const path = "/fastify";
  const receive = rawHandler(inbox, secret);
  await app.register((scope, _, done) => {
    scope.removeAllContentTypeParsers(); // only for the routes of this scope
    scope.addContentTypeParser("*", { parseAs: "buffer" }, (_, body, parsed) => parsed(null, body));
    // At its own limit, Fastify closes the connection, and the sender may miss the status 413.
    scope.post<{ Body: Buffer }>(path, { bodyLimit: 2 * 1024 * 1024 }, async (request, reply) => {
      const { status, headers, body } = await receive(request.headers, request.body);
      return reply.code(status).headers(headers).send(body);
    });
    done();
  });
  await app.listen({ host: "127.0.0.1", port: 0 });
  return (app.server.address() as AddressInfo).port;
}
