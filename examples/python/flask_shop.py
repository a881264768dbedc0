"""The shop on Flask-SQLAlchemy: `flask --app flask_shop run --port 8080`."""

import os

import click
from consign_outbox import Reject
from consign_outbox.sqlalchemy import Inbox, emit
from flask import Flask
from flask_sqlalchemy import SQLAlchemy
from sqlalchemy import text

app = Flask(__name__)
app.config["SQLALCHEMY_DATABASE_URI"] = os.environ["DATABASE_URL"]
db = SQLAlchemy(app)

inbox = Inbox("points", db.session)  # not db.engine: the handler writes through db.session
endpoint = inbox.wsgi(os.environ["WEBHOOK_SECRET"])
app.add_url_rule("/events", "events", lambda: endpoint, methods=["POST"])


@inbox.handler("OrderPaid", key="order:{orderId}:paid", fingerprint=["userId", "amount"])
def award_points(_: object, order: dict[str, int]) -> None:
    add = text("UPDATE account SET points = points + :amount WHERE user_id = :userId RETURNING points")
    if db.session.scalar(add, order) is None:
        raise Reject("the user has no account")


@app.cli.command()
@click.argument("numbers", type=int, nargs=3)
def pay(numbers: tuple[int, int, int]) -> None:
    order = dict(zip(("orderId", "userId", "amount"), numbers, strict=True))
    db.session.execute(text("INSERT INTO purchase_order VALUES (:orderId, :userId, :amount)"), order)
    emit(db.session, "OrderPaid", order, aggregate_type="order", aggregate_id=order["orderId"])
    db.session.commit()
