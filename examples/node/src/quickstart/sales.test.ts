import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { test } from "node:test";
import { pool, sell, server } from "./sales.js";

await test("a committed sale is billed", async (t) => {
  server.listen(8000, "127.0.0.1");
  t.after(() => server.close());
  const id = randomInt(2 ** 31);
  await sell({ id, amount: 250 });

  // spawnSync would keep the server from answering.
  const consign = spawn("consign", ["run", "--until-idle", "--timeout", "30s"], { stdio: "inherit" });
  await once(consign, "exit");

  assert.equal(consign.exitCode, 0);
  const { rows } = await pool.query("SELECT amount FROM invoice WHERE sale_id = $1", [id]);
  assert.deepEqual(rows, [{ amount: 250 }]);
});
