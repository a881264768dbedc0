"""procrastinate's worker. Like consign's, it takes `migrate` or `--until-idle`.

The task is asynchronous, as procrastinate recommends. Autocommit saves a BEGIN and a COMMIT around each of
its statements, and around the task's.
"""

import os
import sys

from procrastinate import App, PsycopgConnector
from psycopg import AsyncConnection


async def configure(db: AsyncConnection) -> None:
    await db.set_autocommit(True)


connector = PsycopgConnector(conninfo=os.environ["DATABASE_URL"], max_size=10, configure=configure)
app = App(connector=connector)


@app.task(name="OrderPaid")
async def record(n: str, pad: str) -> None:
    async with connector.pool.connection() as db:
        await db.execute("INSERT INTO effect (n) VALUES (%s)", [n])


if "migrate" in sys.argv:
    with app.open():
        app.schema_manager.apply_schema()
else:
    app.run_worker(concurrency=8, wait="--until-idle" not in sys.argv)
