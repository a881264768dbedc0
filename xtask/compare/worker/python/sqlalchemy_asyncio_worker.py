"""consign's worker with a handler on SQLAlchemy's asyncio."""

import os

from consign_outbox.sqlalchemy_asyncio import Inbox
from sqlalchemy import make_url, text
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine

url = make_url(os.environ["DATABASE_URL"]).set(drivername="postgresql+psycopg")
inbox = Inbox("app", create_async_engine(url, pool_size=10), schema="consign")


@inbox.handler("OrderPaid", key="order:{n}:paid")
async def record(db: AsyncSession, order: dict[str, str]) -> None:
    await db.execute(text("INSERT INTO effect (n) VALUES (:n)"), {"n": order["n"]})


inbox.main(concurrency=8)
