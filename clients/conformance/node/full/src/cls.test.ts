// The guide's recipes for services on nestjs-cls and Prisma.
import "reflect-metadata";
import assert from "node:assert/strict";
import { after } from "node:test";
import { ClsPluginTransactional, Transactional, TransactionHost } from "@nestjs-cls/transactional";
import { TransactionalAdapterPrisma } from "@nestjs-cls/transactional-adapter-prisma";
import { Module } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { Inbox } from "consign-outbox";
import { joiningClient, prismaStore } from "consign-outbox/prisma";
import { ClsModule } from "nestjs-cls";
import type { PrismaClient } from "../../dist/generated/postgres/client.js";
import { connectPrisma } from "../../dist/libraries.js";
import { dialect } from "../../dist/library.js";
import { fail, newId, schema, test } from "../../dist/tests/fixture.js";

const prisma = await connectPrisma();
const store = prismaStore(prisma, { dialect, schema });
const inbox = new Inbox("nest", store);

@Module({ providers: [{ provide: "PRISMA", useValue: joiningClient(prisma, store) }], exports: ["PRISMA"] })
class PrismaModule {}

const adapter = new TransactionalAdapterPrisma({ prismaInjectionToken: "PRISMA" });
const plugin = new ClsPluginTransactional({ imports: [PrismaModule], adapter });

@Module({ imports: [ClsModule.forRoot({ plugins: [plugin] })] })
class AppModule {}

const app = await NestFactory.createApplicationContext(AppModule, { logger: ["error"] });
const txHost = app.get<TransactionHost<TransactionalAdapterPrisma<PrismaClient>>>(TransactionHost);

class Invoices {
  @Transactional()
  async create(id: string): Promise<void> {
    await txHost.tx.$executeRaw`INSERT INTO effect (order_id) VALUES (${id})`;
  }
}

/** Returns work that calls the service, and then fails the first time. */
function failingOnce(id: string): () => Promise<void> {
  let attempts = 0;
  return async () => {
    await new Invoices().create(id);
    if (++attempts === 1) await fail();
  };
}

async function countInvoices(id: string): Promise<number> {
  return (await prisma.$queryRaw<unknown[]>`SELECT 1 FROM effect WHERE order_id = ${id}`).length;
}

after(() => prisma.$disconnect());

test("a transactional service joins the handler's transaction", async () => {
  const id = newId();
  inbox.on("Sold", {}, failingOnce(id));

  for (const outcome of ["failed", "applied", "duplicate"]) {
    assert.equal((await inbox.handle({ id, type: "Sold", body: Buffer.from("{}") })).outcome, outcome);
  }

  assert.equal(await countInvoices(id), 1);
});

test("once joins the transaction of a transactional listener", async () => {
  const id = newId();
  const work = failingOnce(id);
  const listener = () => txHost.withTransaction(() => inbox.once(`sale:${id}`, work, { id, tx: txHost.tx }));

  await assert.rejects(listener(), /failed on request/);

  assert.deepEqual([await listener(), await listener(), await countInvoices(id)], [true, false, 1]);
});
