// CommonJS, as in a project that NestJS generates.
import "reflect-metadata";
import type { AddressInfo } from "node:net";
import { Controller, Module, Post, type RawBodyRequest, Req, Res } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import type { NestExpressApplication } from "@nestjs/platform-express";
import { type Inbox, rawHandler } from "consign-outbox";
import type { Request, Response } from "express";

export async function listenWithNest<Tx>(inbox: Inbox<Tx>, secret: string): Promise<number> {
  const path = "/nest";

  @Controller(path)
  class EventsController {
    private readonly receive = rawHandler(inbox, secret);

    @Post()
    async post(@Req() request: RawBodyRequest<Request>, @Res() response: Response): Promise<void> {
      const { status, headers, body } = await this.receive(request.headers, request.rawBody);
      response.status(status).set(headers).send(body);
    }
  }

  @Module({ controllers: [EventsController] })
  class AppModule {}

  const app = await NestFactory.create<NestExpressApplication>(AppModule, { rawBody: true, logger: false });
  app.useBodyParser("json", { limit: "1mb" }); // the default of 100 kB would refuse a larger event
  await app.listen(0, "127.0.0.1");
  return (app.getHttpServer().address() as AddressInfo).port;
}
