"""procrastinate's worker. Like consign's, it takes `migrate` or `--until-idle`.

This is the fastest setup that we found. The task is asynchronous, and shares a pool with procrastinate.
Autocommit saves a BEGIN and a COMMIT around each statement. A pool that procrastinate creates would also
test a connection before each use.
"""

import asyncio
import os
import sys

from procrastinate import App, PsycopgConnector
from psycopg import AsyncConnection
from psycopg_pool import AsyncConnectionPool


async def configure(db: AsyncConnection) -> None:
    await db.set_autocommit(True)


pool = AsyncConnectionPool(os.environ["DATABASE_URL"], max_size=10, open=False, configure=configure)
app = App(connector=PsycopgConnector())


@app.task(name="OrderPaid")
async def record(n: str, pad: str) -> None:
    async with pool.connection() as db:
        await db.execute("INSERT INTO effect (n) VALUES (%s)", [n])


async def main() -> None:
    async with pool, app.open_async(pool):
        if "migrate" in sys.argv:
            await app.schema_manager.apply_schema_async()
        else:
            await app.run_worker_async(concurrency=8, wait="--until-idle" not in sys.argv)


asyncio.run(main())
