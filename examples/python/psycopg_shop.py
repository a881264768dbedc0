"""The shop on plain psycopg: `uvicorn psycopg_shop:app --port 8080`."""

import os
import sys
from typing import Any

from consign_outbox import Reject
from consign_outbox.psycopg import Inbox, emit
from psycopg import Connection
from psycopg_pool import ConnectionPool

pool = ConnectionPool(os.environ["DATABASE_URL"], open=True)
inbox = Inbox("points", pool.connection)
app = inbox.asgi(os.environ["WEBHOOK_SECRET"])


def pay(order: dict[str, int]) -> None:
    with pool.connection() as db, db.transaction():
        db.execute("INSERT INTO purchase_order VALUES (%(orderId)s, %(userId)s, %(amount)s)", order)
        emit(db, "OrderPaid", order, aggregate_type="order", aggregate_id=order["orderId"])


@inbox.handler("OrderPaid", key="order:{orderId}:paid", fingerprint=["userId", "amount"])
def award_points(db: Connection[Any], order: dict[str, int]) -> None:
    add = "UPDATE account SET points = points + %(amount)s WHERE user_id = %(userId)s"
    if db.execute(add, order).rowcount != 1:
        raise Reject("the user has no account")


if __name__ == "__main__":
    with pool:
        pay(dict(zip(("orderId", "userId", "amount"), map(int, sys.argv[1:]), strict=True)))
