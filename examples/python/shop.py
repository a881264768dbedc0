"""The shop's producer and handler. As a program, it pays an order: `python shop.py ORDER USER AMOUNT`."""

import os
import sys

from consign_outbox import Reject
from consign_outbox.sqlalchemy import Inbox, emit
from pydantic import BaseModel, PositiveInt
from pydantic.alias_generators import to_camel
from sqlalchemy import create_engine, text
from sqlalchemy.orm import Session

engine = create_engine(os.environ["DATABASE_URL"], pool_pre_ping=True, hide_parameters=True)


class OrderPaid(BaseModel, alias_generator=to_camel, validate_by_name=True):
    order_id: PositiveInt
    user_id: PositiveInt
    amount: PositiveInt


def pay(session: Session, order: OrderPaid) -> None:
    session.execute(text("INSERT INTO purchase_order VALUES (:order_id, :user_id, :amount)"), dict(order))
    emit(session, "OrderPaid", order, aggregate_type="order", aggregate_id=order.order_id)


inbox = Inbox("points", engine)


@inbox.handler(
    "OrderPaid",
    key="order:{orderId}:paid",
    fingerprint=["userId", "amount"],
    parse=OrderPaid.model_validate_json,
)
def award_points(session: Session, order: OrderPaid) -> None:
    add = text("UPDATE account SET points = points + :amount WHERE user_id = :user_id")
    if session.connection().execute(add, dict(order)).rowcount != 1:
        raise Reject("the user has no account")


def award_welcome_points(session: Session, user_id: int, event_id: str) -> bool:
    add = text("UPDATE account SET points = points + 10 WHERE user_id = :user_id")
    key = f"user:{user_id}:welcomed"
    return inbox.once(
        key, lambda db: db.execute(add, {"user_id": user_id}), event_id=event_id, within=session
    )


if __name__ == "__main__":
    order_id, user_id, amount = map(int, sys.argv[1:])
    with Session(engine) as session, session.begin():
        pay(session, OrderPaid(order_id=order_id, user_id=user_id, amount=amount))
