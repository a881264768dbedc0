// The conformance program for the libraries of the full run. The folder above provides pg, mysql2 and the
// package. The arguments are those of its program.
import { createRequire } from "node:module";
import type * as Pg from "pg";
import { onPg } from "../../dist/libraries.js";
import { dialect } from "../../dist/library.js";
import { run } from "../../dist/run.js";
import type { Listen } from "../../dist/serve.js";
import { listenWithFastify } from "./fastify.js";
import { listenWithNest } from "./nest.cjs";

const listen: Listen = async (inbox, secret) => ({
  fastify: await listenWithFastify(inbox, secret),
  nest: await listenWithNest(inbox, secret),
});

switch (process.argv[2]) {
  case "drizzle": {
    const { onMysql, onPostgres } = await import("./drizzle.js");
    await (dialect === "mysql" ? run(onMysql()) : run(onPostgres()));
    break;
  }
  case "kysely":
    await run((await import("./kysely.js")).onKysely(), listen);
    break;
  case "knex":
    await run((await import("./knex.js")).onKnex());
    break;
  case "typeorm":
    await run(await (await import("./typeorm.js")).onTypeorm());
    break;
  default:
    await run(onPg(createRequire(import.meta.url)("pg-8.16") as typeof Pg));
}
