import os

from consign_outbox.sqlalchemy import Inbox
from sqlalchemy import create_engine, text
from sqlalchemy.orm import Session

inbox = Inbox("app", create_engine(os.environ["DATABASE_URL"]), schema="consign")


@inbox.handler("Sold", key="sale:{id}:sold")
def write_invoice(db: Session, sale: dict[str, int]) -> None:
    db.execute(text("INSERT INTO invoice VALUES (:id, :amount)"), sale)


if __name__ == "__main__":
    inbox.main(concurrency=4, timeout=60, create_tables=True)
