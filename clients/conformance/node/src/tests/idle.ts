// The server ends this process's transactions after an idle second. Each library reports that in its own way.
import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import type { Library } from "../library.js";
import { Fixture, newId, test } from "./fixture.js";

export async function runIdleTest<Tx>(library: Library<Tx>): Promise<void> {
  const fixture = await Fixture.connect(library);

  test("a handler whose idle transaction the server has ended is advised to become a task", async () => {
    const name = newId();
    const sessions = `SELECT 1 FROM pg_stat_activity WHERE application_name = '${name}'`;
    const handle = fixture.delivery(async (tx) => {
      await library.execute(tx, `SET LOCAL application_name = '${name}'`);
      while ((await fixture.rows(sessions)).length > 0) await setTimeout(20);
      await fixture.write(tx, newId());
    });

    assert.match(String((await handle()).reason), /idle for too long.*inbox\.task/);
  });
}
