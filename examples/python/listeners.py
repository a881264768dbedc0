"""An endpoint that calls an application's listeners, in place of its poller."""

import os
from functools import partial
from pathlib import Path
from urllib.parse import unquote

from consign_outbox.sqlalchemy import Inbox
from flask import Flask, request
from sqlalchemy import create_engine, text
from sqlalchemy.orm import Session
from standardwebhooks import Webhook, WebhookVerificationError

app = Flask(__name__)
engine = create_engine(os.environ["DATABASE_URL"])


def write_invoice(db: Session, event: dict[str, int]) -> None:
    db.execute(text("INSERT INTO invoice VALUES (:orderId)"), event)


def plan_shipment(db: Session, event: dict[str, int]) -> None:
    db.execute(text("INSERT INTO shipment VALUES (:orderId)"), event)


LISTENERS = {"OrderPaid": {"invoice": write_invoice, "shipment": plan_shipment}}
inbox = Inbox("app:pushed", engine, joins="explicit")
webhook = Webhook(Path("webhook.key").read_text().strip())


def dispatch(event_id: str, event_type: str, event: dict[str, int]) -> None:
    for name, listener in LISTENERS[event_type].items():
        inbox.once(f"{name}:{event_id}", partial(listener, event=event), event_id=event_id)


@app.post("/events")
def receive() -> tuple[str, int]:
    try:
        event = webhook.verify(request.get_data(), dict(request.headers))
    except WebhookVerificationError:
        return "the signature is missing or wrong", 401
    dispatch(request.headers["webhook-id"], unquote(request.headers["Consign-Event-Type"]), event)
    return "", 204  # after an exception, Flask answers 500, and consign retries
