"""consign's worker with a handler on SQLAlchemy."""

import os

from consign_outbox.sqlalchemy import Inbox
from sqlalchemy import create_engine, make_url, text
from sqlalchemy.orm import Session

url = make_url(os.environ["DATABASE_URL"]).set(drivername="postgresql+psycopg")
inbox = Inbox("app", create_engine(url, pool_size=10), schema="consign")


@inbox.handler("OrderPaid", key="order:{n}:paid")
def record(db: Session, order: dict[str, str]) -> None:
    db.execute(text("INSERT INTO effect (n) VALUES (:n)"), {"n": order["n"]})


inbox.main(concurrency=8)
