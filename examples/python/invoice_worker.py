import json
import os
from urllib.request import Request, urlopen

from consign_outbox import Job
from consign_outbox.sqlalchemy import Inbox
from sqlalchemy import create_engine, text
from sqlalchemy.orm import Session

inbox = Inbox("app", create_engine(os.environ["DATABASE_URL"]), schema="consign")


@inbox.handler("Sold", key="sale:{id}:sold")  # runs in a transaction
def write_invoice(db: Session, sale: dict[str, int]) -> None:
    db.execute(text("INSERT INTO invoice VALUES (:id, :amount)"), sale)


@inbox.task("PaymentDue", key="sale:{id}:charged", attempts=6)  # holds no transaction
def charge(sale: dict[str, int], job: Job[Session]) -> None:
    headers = {"Content-Type": "application/json", "Idempotency-Key": job.idempotency_key}
    urlopen(Request(os.environ["PAYMENTS_URL"], json.dumps(sale).encode(), headers), timeout=30).close()
    with job.finish() as db:  # commits once
        db.execute(text("INSERT INTO payment VALUES (:id, :amount)"), sale)


if __name__ == "__main__":
    inbox.main(concurrency=4, timeout=60, create_tables=True)
