"""The worker of `worker.toml`. `cargo xtask dump` runs it with the Python package of a release."""

import os
import threading

from consign_outbox.sqlalchemy import Inbox
from sqlalchemy import create_engine, make_url, text
from sqlalchemy.orm import Session

DRIVERS = {"postgres": "postgresql+psycopg", "mysql": "mysql+pymysql"}

url = make_url(os.environ["DATABASE_URL"])
inbox = Inbox("app", create_engine(url.set(drivername=DRIVERS[url.drivername])))


@inbox.handler("Billed", key="bill:{name}")
def write_effect(db: Session, bill: dict[str, str]) -> None:
    if "fails" in bill["name"]:
        raise RuntimeError("the handler has a bug")
    if "hangs" in bill["name"]:
        threading.Event().wait()
    db.execute(text("INSERT INTO effect VALUES (:name)"), bill)


if __name__ == "__main__":
    timeout = int(os.environ["WORKER_TIMEOUT"])
    inbox.main(binary=os.environ["WORKER_BINARY"], timeout=timeout, create_tables=True)
