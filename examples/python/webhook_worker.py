"""Calls a customer's webhook up to six times, and records the result in the table `webhook_call`."""

import json
import os
from http import HTTPStatus
from urllib.error import HTTPError
from urllib.request import Request, urlopen

from consign_outbox import Job, Reject
from consign_outbox.sqlalchemy import Inbox
from sqlalchemy import create_engine, text
from sqlalchemy.orm import Session

inbox = Inbox("app", create_engine(os.environ["DATABASE_URL"]), schema="consign")


def mark_failed(db: Session, call: dict[str, int], error: Exception) -> None:
    db.execute(text("UPDATE webhook_call SET status = 'FAILED' WHERE id = :id"), call)


@inbox.task("WebhookDue", attempts=6, backoff=lambda failures: 5 * 2**failures, on_give_up=mark_failed)
def call_webhook(call: dict[str, int], job: Job[Session]) -> None:
    headers = {"Content-Type": "application/json", "Idempotency-Key": job.idempotency_key}
    try:
        urlopen(Request(os.environ["WEBHOOK_URL"], json.dumps(call).encode(), headers), timeout=10).close()
    except HTTPError as error:
        if error.code == HTTPStatus.GONE:
            raise Reject("the customer has removed the webhook") from error
        raise

    with job.finish() as db:
        db.execute(text("UPDATE webhook_call SET status = 'DONE' WHERE id = :id"), call)


if __name__ == "__main__":
    inbox.main(create_tables=True)
