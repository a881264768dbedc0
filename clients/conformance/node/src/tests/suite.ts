// The tests that concern only Node. Each runs on every library.
import { describe } from "node:test";
import type { Library } from "../library.js";
import { Fixture } from "./fixture.js";
import { testInputs } from "./inputs.js";
import { testJoins } from "./joins.js";
import { testLibrary } from "./libraries.js";
import { testPgPrepared } from "./pg-prepared.js";
import { testPrisma, testPrismasTimeout } from "./prisma.js";
import { testTasks } from "./tasks.js";
import { testTransactions } from "./transactions.js";

export async function runTests<Tx>(library: Library<Tx>): Promise<void> {
  const fixture = await Fixture.connect(library);
  await describe(process.argv[2], { timeout: 600_000 }, () => {
    testTransactions(fixture);
    testJoins(fixture);
    testInputs(fixture);
    testTasks(fixture);
    if (process.argv[2] === "pg") testPgPrepared(fixture);
    if (process.argv[2] === "prisma") testPrisma(fixture);
    if (["pg", "prisma"].includes(process.argv[2])) testPrismasTimeout(fixture);
    testLibrary(process.argv[2] ?? "", fixture);
  });
}
