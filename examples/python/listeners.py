"""An endpoint that calls an application's listeners, in place of its poller: `uvicorn listeners:app`."""

import json
import os
from pathlib import Path

from consign_outbox.sqlalchemy import Inbox
from sqlalchemy import create_engine, text
from sqlalchemy.orm import Session

inbox = Inbox("app", create_engine(os.environ["DATABASE_URL"]))
app = inbox.asgi(Path("webhook.key").read_text())


@inbox.handler("OrderPaid")
def fan_out(db: Session, order: dict[str, int]) -> None:
    insert = text("INSERT INTO outbox (type, aggregate_id, body) VALUES (:type, :key, :body)")
    for listener in ("invoice", "shipment"):
        key = f"{listener}:{order['orderId']}"
        db.execute(insert, {"type": f"OrderPaid.{listener}", "key": key, "body": json.dumps(order)})


@inbox.handler("OrderPaid.invoice")
def write_invoice(db: Session, order: dict[str, int]) -> None:
    db.execute(text("INSERT INTO invoice VALUES (:orderId, :amount)"), order)


@inbox.handler("OrderPaid.shipment")
def plan_shipment(db: Session, order: dict[str, int]) -> None:
    db.execute(text("INSERT INTO shipment VALUES (:orderId, :amount)"), order)
