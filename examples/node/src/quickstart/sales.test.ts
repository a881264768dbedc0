import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { test } from "node:test";
import { inbox, pool, sell } from "./sales.js";

await test("a committed sale is billed", async () => {
  const id = randomInt(2 ** 31);
  await sell({ id, amount: 250 });

  await inbox.runWorker({ untilIdle: true });

  const { rows } = await pool.query("SELECT amount FROM invoice WHERE sale_id = $1", [id]);
  assert.deepEqual(rows, [{ amount: 250 }]);
});
