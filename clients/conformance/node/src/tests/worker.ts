// The worker on each library. test_worker.py has the behaviour that all languages share.
import assert from "node:assert/strict";
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { describe } from "node:test";
import { Inbox } from "consign-outbox";
import { type Library, url } from "../library.js";
import { testMysqlUrls, testPostgresUrls } from "./database-urls.js";
import { Fixture, newId, test } from "./fixture.js";
import { givenToConsign, writeProgram } from "./stub-binary.js";

/** These libraries keep their connection settings private. */
const NEED_URL = ["prisma", "kysely"];

export async function runWorkerTests<Tx>(library: Library<Tx>): Promise<void> {
  const name = process.argv[2] ?? "";
  const fixture = await Fixture.connect(library);
  await describe(name, { timeout: 600_000 }, () => {
    testDelivery(fixture, NEED_URL.includes(name) ? url.split("?")[0] : undefined);
    if (name === "pg") testStart(fixture);
    if (name === "pg") testPostgresUrls();
    if (name === "mysql2") testMysqlUrls();
  });
}

function testDelivery<Tx>(fixture: Fixture<Tx>, databaseUrl: string | undefined): void {
  const { store } = fixture;
  const inbox = new Inbox("node", store).on<string>("Sold", {}, (tx, effect) => fixture.write(tx, effect));

  test("a worker delivers an event, and leaves the pool open and no signal handler behind", async () => {
    const options = { databaseUrl, untilIdle: { timeoutMs: 120_000 } };
    const listeners = process.listenerCount("SIGTERM");
    const effect = newId();

    await inbox.runWorker({ ...options, createTables: true });
    await store.transaction((tx) => store.emit(tx, { type: "Sold", payload: effect }));
    await inbox.runWorker(options);

    assert.deepEqual(await fixture.counts(effect), [1]);
    assert.equal(process.listenerCount("SIGTERM"), listeners);
  });

  if (databaseUrl) {
    test("a worker asks for the database's URL", () =>
      assert.rejects(inbox.runWorker({ untilIdle: true }), { name: "WorkerError", message: /databaseUrl/ }));
  }
}

function testStart<Tx>(fixture: Fixture<Tx>): void {
  test("a worker starts the binary of the command package, and not its launcher", async () => {
    const install = (folder: string, script: string) => {
      const launcher = join(folder, "node_modules/consign-outbox-cli/dist/consign.js");
      writeProgram(launcher, "exit 1");
      symlinkSync(launcher, join(folder, "consign"));
      writeProgram(
        join(folder, `node_modules/consign-outbox-cli-${process.platform}-${process.arch}/consign`),
        script,
      );
    };

    assert.equal((await givenToConsign(fixture.store, { databaseUrl: url }, install)).url, url);
  });

  test("a worker warns if its pool is smaller than its concurrency", async () => {
    await givenToConsign(fixture.store, { concurrency: 10 });
    assert.deepEqual(fixture.takeWarnings("pool"), []);

    await givenToConsign(fixture.store, { concurrency: 11 });

    assert.equal(fixture.takeWarnings("at most 10 connections").length, 1);
  });

  test("a worker does not start inside a transaction", () =>
    fixture.store.transaction(() =>
      assert.rejects(givenToConsign(fixture.store), /inside an open transaction/),
    ));

  test("a worker names an invalid option", async () => {
    const numbers = [{ concurrency: 0 }, { concurrency: NaN }, { timeoutMs: 60 }, { retentionDays: 1 }];
    for (const options of [...numbers, { ownConnections: 0 }, { healthPort: 0 }, { onlyTypes: [] }]) {
      const message = new RegExp(`^${Object.keys(options).join()} (is .*, but )?must `);
      await assert.rejects(givenToConsign(fixture.store, options), { exitCode: 2, message });
    }
  });
}
