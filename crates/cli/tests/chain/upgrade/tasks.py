"""The worker and the producer of `tasks.toml`.

`cargo xtask dump` runs this with the Python package of a release. The tests run it with the current package,
and set REPAIRED, which ends every failure except that of a "doomed" event.
"""

import json
import os
import sys
from urllib.request import Request, urlopen

from consign_outbox import Job, Reject, RetryLater
from consign_outbox.sqlalchemy import Inbox, cancel, emit
from sqlalchemy import create_engine, make_url, text
from sqlalchemy.orm import Session

DRIVERS = {"postgres": "postgresql+psycopg", "mysql": "mysql+pymysql"}
HOUR = 3600
IS_REPAIRED = "REPAIRED" in os.environ

url = make_url(os.environ["DATABASE_URL"])
engine = create_engine(url.set(drivername=DRIVERS[url.drivername]))
inbox = Inbox("app", engine, skip_unknown_types=True)


def write_effect(db: Session, effect: str) -> None:
    db.execute(text("INSERT INTO effect VALUES (:effect)"), {"effect": effect})


def fail_by_name(name: str) -> None:
    if "doomed" in name or ("flaky" in name and not IS_REPAIRED):
        raise RuntimeError("the run has failed")
    if "declined" in name and not IS_REPAIRED:
        raise Reject("the provider has declined")


def record_give_up(db: Session, payload: dict[str, str], error: Exception) -> None:
    write_effect(db, f"{payload['name']} given up")


@inbox.task("Charged", key="charge:{name}", attempts=3, backoff=lambda _: HOUR, on_give_up=record_give_up)
@inbox.task("Mailed", attempts=3, backoff=lambda _: HOUR)
def call_provider(payload: dict[str, str], job: Job[Session]) -> None:
    name = payload["name"]
    if "later" in name and not IS_REPAIRED:
        raise RetryLater(HOUR)

    headers = {"Content-Type": "application/json", "Idempotency-Key": job.idempotency_key}
    urlopen(Request(os.environ["HANDLER_URL"], json.dumps(payload).encode(), headers)).close()
    fail_by_name(name)

    with job.finish() as db:
        write_effect(db, f"{name} in run {job.attempt}")


@inbox.handler("Billed", key="bill:{name}", attempts=3, backoff=lambda _: HOUR)
@inbox.handler("Exported", key="export:{name}")
def apply(db: Session, payload: dict[str, str]) -> None:
    fail_by_name(payload["name"])
    write_effect(db, payload["name"])


def produce() -> None:
    with Session(engine) as db, db.begin():
        for name in ("s1-cancelled", "s2-scheduled"):
            emit(db, "Charged", {"name": name}, event_id=name, aggregate_id="s", delay=HOUR)
        cancel(db, "s1-cancelled")
    inbox.once("bill:once", lambda db: write_effect(db, "once"))


if __name__ == "__main__":
    if sys.argv[1:] == ["produce"]:
        produce()
    else:
        inbox.main(binary=os.environ["WORKER_BINARY"], except_types=None if IS_REPAIRED else ["Exported"])
