"""Two independent listeners of one event, without a broker: `uvicorn fan_out:app`."""

import os
from pathlib import Path

from consign_outbox.sqlalchemy import Inbox, emit
from sqlalchemy import create_engine, text
from sqlalchemy.orm import Session

inbox = Inbox("app", create_engine(os.environ["DATABASE_URL"]), schema="consign")
app = inbox.asgi(Path("webhook.key").read_text())


@inbox.handler("OrderPaid")
def fan_out(db: Session, order: dict[str, int]) -> None:
    for listener in ("invoice", "shipment"):
        event_type = f"OrderPaid.{listener}"
        emit(db, event_type, order, aggregate_type=listener, aggregate_id=order["orderId"], schema="consign")


@inbox.handler("OrderPaid.invoice")
def write_invoice(db: Session, order: dict[str, int]) -> None:
    db.execute(text("INSERT INTO invoice VALUES (:orderId, :amount)"), order)


@inbox.handler("OrderPaid.shipment")
def plan_shipment(db: Session, order: dict[str, int]) -> None:
    db.execute(text("INSERT INTO shipment VALUES (:orderId, :amount)"), order)
