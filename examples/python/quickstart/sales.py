import os

from consign_outbox.sqlalchemy import Inbox, emit
from sqlalchemy import create_engine, text
from sqlalchemy.orm import Session

engine = create_engine(os.environ["DATABASE_URL"])
inbox = Inbox("app", engine, schema="consign")


def create_tables() -> None:
    with engine.begin() as db:
        db.execute(text("CREATE TABLE sale (id INT PRIMARY KEY, amount INT NOT NULL)"))
        db.execute(text("CREATE TABLE invoice (sale_id INT NOT NULL, amount INT NOT NULL)"))


def sell(**sale: int) -> None:
    with engine.begin() as db:  # both rows are stored, or neither
        db.execute(text("INSERT INTO sale VALUES (:id, :amount)"), sale)
        emit(db, "Sold", sale, aggregate_type="sale", aggregate_id=sale["id"], schema="consign")


@inbox.handler("Sold", key="sale:{id}:sold")  # takes effect once per sale
def bill(db: Session, sale: dict[str, int]) -> None:
    db.execute(text("INSERT INTO invoice VALUES (:id, :amount)"), sale)


if __name__ == "__main__":
    inbox.main()  # runs the worker, or a command such as `migrate` or `status`
