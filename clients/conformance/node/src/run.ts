import type { Library } from "./library.js";
import { type Listen, serve } from "./serve.js";

/** Speaks the suite's protocol, or runs the tests that concern only Node. */
export async function run<Tx>(library: Library<Tx>, listen?: Listen): Promise<void> {
  if (process.argv[3] === "test-worker") return (await import("./tests/worker.js")).runWorkerTests(library);
  if (process.argv[3] === "test-idle") return (await import("./tests/idle.js")).runIdleTest(library);
  if (process.argv[3] !== "test") return serve(library, listen);
  await (await import("./tests/suite.js")).runTests(library);
}
