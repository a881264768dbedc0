// Tasks and limits on each library. test_tasks.py has the behaviour that needs a worker.
import assert from "node:assert/strict";
import { createHmac, randomBytes } from "node:crypto";
import { once } from "node:events";
import { setTimeout } from "node:timers/promises";
import { Inbox, type InboxOptions, type Job, rawHandler, RejectError, TaskStoppedError } from "consign-outbox";
import { deliver, withRollback } from "consign-outbox/testing";
import { causedBy, fail, type Fixture, gate, newId, prefix, test } from "./fixture.js";

const KEY = randomBytes(32);
const BY_SALE = { key: "sale:{id}" };

/** An inbox with a name of its own, and the pushes of one event to its endpoint. */
class Endpoint<Tx> {
  readonly inbox: Inbox<Tx>;
  readonly errors: unknown[] = [];
  readonly eventId = newId();
  #attempt = 0;

  constructor(
    private readonly fixture: Fixture<Tx>,
    options: InboxOptions = {},
  ) {
    const onError = (error: unknown) => this.errors.push(error);
    this.inbox = new Inbox(newId(), fixture.store, { logger: { warn() {} }, onError, ...options });
  }

  /** Returns the answer as one line, such as `retry 10: the attempt failed`. */
  async push(payload: object = { id: 1 }): Promise<string> {
    const sign = (text: string) => `v1,${createHmac("sha256", KEY).update(text).digest("base64")}`;
    const time = Math.floor(Date.now() / 1000);
    const json = JSON.stringify(payload);
    const eventHeaders = JSON.stringify({ "consign-attempt": String(++this.#attempt) });
    const request = {
      "webhook-id": this.eventId,
      "webhook-timestamp": time,
      "webhook-signature": sign(`${this.eventId}.${time}.${json}`),
      "consign-event-type": "Sold",
      "consign-headers": eventHeaders,
      "consign-signature": sign(["consign", this.eventId, time, "Sold", eventHeaders].join("\n")),
    };

    const respond = rawHandler(this.inbox, `whsec_${KEY.toString("base64")}`);
    const { status, headers, body } = await respond(request, Buffer.from(json));
    return status === 204 ? "ack" : `${[headers["consign-result"], headers["retry-after"]].join(" ").trim()}: ${body}`;
  }

  async states(): Promise<unknown[]> {
    const rows = await this.fixture.rows(`SELECT state FROM ${prefix}consign_progress WHERE ${this.#ofInbox}`);
    return rows.map(({ state }) => state);
  }

  async endLease(): Promise<void> {
    await this.fixture.rows(`UPDATE ${prefix}consign_progress SET updated_at = '2020-01-01' WHERE ${this.#ofInbox}`);
  }

  get #ofInbox(): string {
    return `consumer_name = '${this.inbox.name}:runs'`;
  }
}

export function testTasks<Tx>(fixture: Fixture<Tx>): void {
  testFinish(fixture);
  testRuns(fixture);
  testErrors(fixture);
  testWithoutPush(fixture);
}

function testFinish<Tx>(fixture: Fixture<Tx>): void {
  test("a failed finish fails the run, even if the task hides the error", async () => {
    const [endpoint, effect] = [new Endpoint(fixture), newId()];
    endpoint.inbox.task("Sold", {}, (_, job) => job.finish((tx) => fixture.write(tx, effect).then(fail)).catch(String));

    assert.match(await endpoint.push(), /^retry (8|9|10): the attempt failed \(Error at \S*fixture\.js:\d+\)$/);
    assert.deepEqual([await fixture.counts(effect), await endpoint.states()], [[0], ["failed"]]);
  });

  test("a second finish is reported, and the event is done", async () => {
    const [endpoint, effect] = [new Endpoint(fixture), newId()];
    endpoint.inbox.task("Sold", { isolation: "repeatable read" }, async (_, job) => {
      void job.finish((tx) => fixture.write(tx, effect));
      await job.finish((tx) => fixture.write(tx, effect));
    });

    assert.equal(await endpoint.push(), "ack");
    assert.deepEqual([await fixture.counts(effect), await endpoint.states()], [[1], []]);
    assert.match(String(endpoint.errors), /was called twice/);
  });

  test("a query or a finish after the task's end names its event", async () => {
    const endpoint = new Endpoint(fixture);
    const kept: { job: Job<Tx>; tx: Tx }[] = [];
    endpoint.inbox.task("Sold", BY_SALE, (_, job) => job.finish((tx) => Promise.resolve(kept.push({ job, tx }))));

    assert.equal(await endpoint.push(), "ack");

    const [{ job, tx }] = kept;
    const event = `"${endpoint.eventId}" of type "Sold"`;
    await assert.rejects(job.finish(fail), new RegExp(`${event} was called after the task had ended`));
    await assert.rejects(fixture.write(tx, newId()), causedBy(new RegExp(`"sale:1".*${event}.*counts as applied`)));
  });

  test("a run that has lost its lease does not finish after the next run", async () => {
    const [endpoint, effect, started, overtaken] = [new Endpoint(fixture), newId(), gate(), gate()];
    const finished: [number, boolean][] = [];
    endpoint.inbox.task("Sold", {}, async (_, { attempt, finish }) => {
      started.open();
      if (attempt === 1) await overtaken.opened;
      finished.push([attempt, await finish((tx) => fixture.write(tx, effect))]);
    });
    const first = endpoint.push();
    await started.opened;

    // The first run may renew its lease between the two steps.
    do await endpoint.endLease();
    while ((await endpoint.push()).startsWith("busy"));
    overtaken.open();

    assert.equal(await first, "ack");
    assert.deepEqual(finished.flat(), [2, true, 1, false]);
    assert.deepEqual([await fixture.counts(effect), await endpoint.states()], [[1], []]);
  });
}

function testRuns<Tx>(fixture: Fixture<Tx>): void {
  test("a late task fails only if it has used the signal", async () => {
    const [stopped, unaware] = [new Endpoint(fixture), new Endpoint(fixture)];
    stopped.inbox.task("Sold", { timeoutMs: 1 }, (_, job) => once(job.signal, "abort"));
    unaware.inbox.task("Sold", { timeoutMs: 1 }, () => setTimeout(2));

    assert.match(await stopped.push(), /^retry \d+: the task has exceeded its timeout/);
    assert(stopped.errors[0] instanceof TaskStoppedError);
    assert.equal(await unaware.push(), "ack");
  });

  test("a running handler keeps its key, and a repeated push does not wait for it", async () => {
    const [endpoint, started, released] = [new Endpoint(fixture), gate(), gate()];
    endpoint.inbox.on("Sold", { attempts: 2 }, () => (started.open(), released.opened));
    const first = endpoint.push();
    await started.opened;

    const second = await endpoint.push().finally(released.open);

    assert.deepEqual([await first, second], ["ack", "busy 5: another run holds the key"]);
  });

  test("the last run is not repeated if consign has missed its answer", async () => {
    const endpoint = new Endpoint(fixture);
    let runs = 0;
    endpoint.inbox.task("Sold", { attempts: 1 }, () => Promise.resolve(runs++).then(fail));

    assert.match(await endpoint.push(), /^rejected: gave up after 1 attempt: the attempt failed/);
    assert.match(await endpoint.push(), /^rejected: .*ended in an earlier push/);
    assert.deepEqual([runs, await endpoint.states()], [1, ["ending"]]);
  });

  test("a repeated push after the give-up runs and reports nothing", async () => {
    const [endpoint, effect] = [new Endpoint(fixture), newId()];
    const onGiveUp = (tx: Tx) => fixture.write(tx, effect);
    endpoint.inbox.task("Sold", { onGiveUp }, () => Promise.reject(new RejectError("no account")));

    assert.equal(await endpoint.push(), "given-up: no account");
    assert.match(await endpoint.push(), /^given-up: the event was given up earlier/);
    assert.deepEqual([await fixture.counts(effect), endpoint.errors.length], [[1], 1]);
  });
}

function testErrors<Tx>(fixture: Fixture<Tx>): void {
  test("a broken backoff and a broken onError change no answer", async () => {
    const endpoint = new Endpoint(fixture, { onError: fail });
    endpoint.inbox.task("Sold", { backoffMs: () => NaN }, fail);

    assert.match(await endpoint.push(), /^retry (8|9|10):/);
  });

  test("a missing table counts no attempt, and names the remedy", async () => {
    const endpoint = new Endpoint(fixture.withStore({ schema: "missing" }));
    endpoint.inbox.task("Sold", {}, fail);

    assert.match(await endpoint.push(), /^unavailable: .*consign migrate/);
  });
}

function testWithoutPush<Tx>(fixture: Fixture<Tx>): void {
  const { store } = fixture;

  test("handle() does not run a task", async () => {
    const { inbox } = new Endpoint(fixture);
    inbox.task("Sold", {}, () => Promise.resolve());

    const { action, reason } = await inbox.handle({ id: newId(), type: "Sold", body: Buffer.from("{}") });

    assert.equal(action, "retry");
    assert.match(String(reason), /use a worker or an endpoint/);
  });

  test("deliver runs a task once in the test's transaction, with the key that Python derives", async () => {
    const effect = newId();
    const keys: string[] = [];
    const inbox = new Inbox("keys", store).task("Sold", { ...BY_SALE, fingerprint: [] }, async (_, job) => {
      keys.push(job.idempotencyKey);
      await store.transaction((tx) => fixture.write(tx, effect));
      await job.finish((tx) => fixture.write(tx, effect));
    });

    await withRollback(store, async (tx) => assert.equal(await deliver(inbox, tx, "Sold", { id: 1 }), "applied"));

    assert.deepEqual([keys, await fixture.counts(effect)], [["8d9fa5a2-a274-8307-bd2a-bab4ab1fb258"], [0]]);
  });

  test("only a delayed event can be cancelled, and only once", () =>
    withRollback(store, async (tx) => {
      const delayed = await store.emit(tx, { type: "Sold", payload: {}, delayMs: 3_600_000 });
      const due = await store.emit(tx, { type: "Sold", payload: {} });

      const results = [];
      for (const id of [delayed, delayed, due]) results.push(await store.cancel(tx, id));

      assert.deepEqual(results, [true, false, false]);
    }));

  test("an invalid option of a task is refused by name", () => {
    for (const options of [{ attempts: 0 }, { timeoutMs: NaN }, { backoffMs: 5 as never }, { onUnknownOutcome: 5 as never }]) {
      const register = () => new Inbox("node", store).task("Sold", options, fail);
      assert.throws(register, new RegExp(`${Object.keys(options).join()} of "Sold"`));
    }
  });
}
