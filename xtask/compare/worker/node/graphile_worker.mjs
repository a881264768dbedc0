// graphile-worker with its defaults. Like consign's worker, it takes `migrate` or `--until-idle`.

// The other workers write no log line for a job that succeeds. The import reads this variable.
process.env.NO_LOG_SUCCESS = "1";
const { run, runMigrations, runOnce } = await import("graphile-worker");

async function record(order, helpers) {
  await helpers.query("INSERT INTO effect (n) VALUES ($1)", [order.n]);
}

const taskList = { OrderPaid: record };
const options = { connectionString: process.env.DATABASE_URL, concurrency: 8, taskList };

if (process.argv.includes("migrate")) await runMigrations(options);
else if (process.argv.includes("--until-idle")) await runOnce(options);
else await run(options);
