"""consign's worker with a handler on psycopg."""

import os
from typing import Any

from consign_outbox.psycopg import Inbox
from psycopg import Connection
from psycopg_pool import ConnectionPool

pool = ConnectionPool(os.environ["DATABASE_URL"], max_size=10, open=False)
inbox = Inbox("app", pool.connection, schema="consign")


@inbox.handler("OrderPaid", key="order:{n}:paid")
def record(db: Connection[Any], order: dict[str, str]) -> None:
    db.execute("INSERT INTO effect (n) VALUES (%s)", [order["n"]])


with pool:
    inbox.main(concurrency=8)
