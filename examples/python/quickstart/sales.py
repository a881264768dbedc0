import os

from consign_outbox.sqlalchemy import Inbox, emit
from sqlalchemy import create_engine, text
from sqlalchemy.orm import Session

engine = create_engine(os.environ["DATABASE_URL"])
inbox = Inbox("billing", engine)
app = inbox.asgi(os.environ["WEBHOOK_SECRET"])


def sell(**sale: int) -> None:
    with engine.begin() as db:  # both rows are stored, or neither
        db.execute(text("INSERT INTO sale VALUES (:id, :amount)"), sale)
        emit(db, "Sold", sale, aggregate_id=sale["id"])


@inbox.handler("Sold", key="sale:{id}")  # takes effect once per sale
def bill(db: Session, sale: dict[str, int]) -> None:
    db.execute(text("INSERT INTO invoice VALUES (:id, :amount)"), sale)
