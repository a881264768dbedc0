// The conformance program for Node. Its argument is the library: pg, mysql2 or prisma. With the further
// argument `test`, `test-worker` or `test-idle`, it runs the tests that concern only Node instead.
import { connectPrisma, onMysql2, onPg, onPrisma } from "./libraries.js";
import { run } from "./run.js";

if (process.argv[2] === "pg") await run(onPg(await import("pg")));
else if (process.argv[2] === "mysql2") await run(await onMysql2());
else await run(onPrisma(await connectPrisma()));
