"""Sends a newsletter with one event for each mail: `uvicorn newsletter:app`."""

import os
from pathlib import Path
from smtplib import SMTP

from consign_outbox import Job
from consign_outbox.sqlalchemy import Inbox, emit
from sqlalchemy import create_engine, text
from sqlalchemy.orm import Session

engine = create_engine(os.environ["DATABASE_URL"])
inbox = Inbox("app", engine, schema="consign")
app = inbox.asgi(Path("webhook.key").read_text())


@inbox.handler("NewsletterPublished", key="newsletter:{id}:published")
def plan_mails(db: Session, newsletter: dict[str, int]) -> None:
    for address in db.scalars(text("SELECT address FROM reader")).all():
        emit(db, "MailDue", {"newsletter": newsletter["id"], "to": address}, schema="consign")


@inbox.task("MailDue")  # holds no transaction
def send_mail(mail: dict[str, str], job: Job[Session]) -> None:
    with engine.connect() as db:
        message = db.execute(text("SELECT message FROM newsletter WHERE id = :newsletter"), mail).scalar_one()
    with SMTP(os.environ["SMTP_HOST"], timeout=10) as server:
        server.sendmail("news@example.com", mail["to"], message)
