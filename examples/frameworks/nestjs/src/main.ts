// A NestJS microservice on the RabbitMQ transport.
import { appendFileSync } from "node:fs";

import { Controller, Module } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { EventPattern, type MicroserviceOptions, Payload, Transport } from "@nestjs/microservices";

interface Order {
  orderId: number;
  customer: string;
}

function variable(name: string): string {
  const value = process.env[name];
  if (!value) throw new Error(`${name} is not set`);
  return value;
}

function record(handler: string, order: Order): void {
  appendFileSync(variable("HANDLED_FILE"), `${handler} ${order.orderId} ${order.customer}\n`);
}

@Controller()
class OrdersController {
  @EventPattern("OrderPaid")
  paid(@Payload() order: Order): void {
    record("paid", order);
  }

  @EventPattern("OrderShipped")
  shipped(@Payload() order: Order): void {
    record("shipped", order);
  }
}

@Module({ controllers: [OrdersController] })
class AppModule {}

const app = await NestFactory.createMicroservice<MicroserviceOptions>(AppModule, {
  transport: Transport.RMQ,
  options: { urls: [variable("AMQP_URL")], queue: variable("QUEUE"), queueOptions: { durable: true } },
});
await app.listen();
