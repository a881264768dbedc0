// CommonJS, as in a project that NestJS generates.
import "reflect-metadata";
import type { AddressInfo } from "node:net";
import { Controller, Module, Post, Req, Res } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import type { NestExpressApplication } from "@nestjs/platform-express";
import { expressHandler, type Inbox } from "consign-outbox";
import type { Request, Response } from "express";

export async function listenWithNest<Tx>(inbox: Inbox<Tx>, secret: string): Promise<number> {
  const path = "/nest";

  @Controller(path)
  class EventsController {
    private readonly receive = expressHandler(inbox, secret);

    @Post()
    post(@Req() request: Request, @Res() response: Response): void {
      this.receive(request, response);
    }
  }

  @Module({ controllers: [EventsController] })
  class AppModule {}

  const app = await NestFactory.create<NestExpressApplication>(AppModule, { rawBody: true, logger: false });
  app.useBodyParser("json", { limit: "1mb" }); // the default of 100 kB would refuse a larger event
  await app.listen(0, "127.0.0.1");
  return (app.getHttpServer().address() as AddressInfo).port;
}
