// What Prisma's client can do beyond the other libraries.
import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import { Inbox } from "consign-outbox";
import { joiningClient, prismaStore } from "consign-outbox/prisma";
import type { Prisma, PrismaClient } from "../generated/postgres/client.js";
import { connectPrisma } from "../libraries.js";
import { dialect } from "../library.js";
import { fail, type Fixture, gate, newAccountId, newId, schema, test } from "./fixture.js";

/** The plain suite has no variant for Prisma, so the program for pg runs this test too. */
export function testPrismasTimeout<Tx>(fixture: Fixture<Tx>): void {
  test("a handler outlasts Prisma's own timeout, which still ends other transactions", async () => {
    const [store, effect] = [prismaStore(await connectPrisma(1), { dialect, schema }), newId()];
    const writeLate = async (tx: Prisma.TransactionClient) => {
      await setTimeout(2);
      await tx.$executeRaw`INSERT INTO effect (order_id) VALUES (${effect})`;
    };
    const inbox = new Inbox("node", store).on("Sold", {}, writeLate);

    await assert.rejects(store.transaction(writeLate), { code: "P2028" });
    await inbox.handle({ id: newId(), type: "Sold", body: Buffer.from("{}") });

    assert.deepEqual(await fixture.counts(effect), [1]);
  });
}

export function testPrisma<Tx>(fixture: Fixture<Tx>): void {
  const prisma = fixture.library.autocommit as PrismaClient;
  const store = prismaStore(prisma, { dialect, schema });
  const db = joiningClient(prisma, store);
  const keptModel = db.account;
  const create = (id: number) => keptModel.create({ data: { id, points: 0 } });

  test("the joining client writes in the current transaction, and otherwise by itself", async () => {
    const [id, inbox] = [newAccountId(), new Inbox("node", store)];
    const work = async () => {
      await create(id);
      await db.$transaction((tx) => tx.account.create({ data: { id: id + 1, points: 0 } }));
      await db.$transaction([create(id + 2), db.$executeRaw`UPDATE account SET points = 1 WHERE id = ${id}`]);
    };
    const count = () => db.account.count({ where: { id: { gte: id, lte: id + 2 } } });

    await assert.rejects(
      inbox.once(newId(), () => work().then(fail)),
      /failed on request/,
    );
    assert.equal(await count(), 0);
    await inbox.once(newId(), work);
    assert.equal(await count(), 3);
  });

  test("the joining client cannot write after its attempt has failed", async () => {
    const id = newAccountId();
    const ended = gate();
    let step: Promise<unknown> = ended.opened;
    const work = () => {
      step = ended.opened.then(() => create(id));
      return fail();
    };

    await assert.rejects(store.transaction(work), /failed on request/);
    ended.open();

    await assert.rejects(step, /transaction has ended/);
    assert.equal(await prisma.account.count({ where: { id } }), 0);
  });

  test("a write that an extension moves into another transaction is refused", async () => {
    const id = newAccountId();
    const secured = prisma.$extends({
      query: {
        $allModels: {
          async $allOperations({ args, query }): Promise<unknown> {
            return (await prisma.$transaction([prisma.$queryRaw`SELECT 1`, query(args) as never]))[1];
          },
        },
      },
    });
    const inbox = new Inbox("node", prismaStore(secured, { dialect, schema }));

    await assert.rejects(
      inbox.once(newId(), (tx) => tx.account.create({ data: { id, points: 0 } })),
      /an extension has moved this write/,
    );

    assert.equal(await prisma.account.count({ where: { id } }), 0);
    assert.equal(await inbox.once(newId(), (tx) => tx.account.count()), true);
  });

  test("an extension's hook can query in the transaction of its statement", async () => {
    const id = newAccountId();
    const extended = prisma.$extends({
      query: {
        account: {
          async create({ args, query }): Promise<unknown> {
            await extendedStore.current()?.account.count();
            return query(args);
          },
        },
      },
    });
    const extendedStore = prismaStore(extended, { dialect, schema });

    await extendedStore.transaction((tx) => tx.account.create({ data: { id, points: 0 } }));

    assert.equal(await prisma.account.count({ where: { id } }), 1);
  });
}
