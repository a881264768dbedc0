"""Stores an order and its event in one transaction. Arguments: order, user, amount."""

import sys
from uuid import uuid4

from sqlalchemy import JSON, BigInteger
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

from shop import OrderPaid, engine


class Base(DeclarativeBase):
    pass


class Order(Base):
    __tablename__ = "purchase_order"
    id: Mapped[int] = mapped_column(BigInteger, primary_key=True)
    user_id: Mapped[int] = mapped_column(BigInteger)
    amount: Mapped[int] = mapped_column(BigInteger)


class OutboxEvent(Base):
    __tablename__ = "outbox_event"  # the other columns have defaults
    event_id: Mapped[str] = mapped_column(primary_key=True, default=lambda: str(uuid4()))
    aggregate_id: Mapped[str]
    event_type: Mapped[str]
    payload: Mapped[dict[str, object]] = mapped_column(JSON)


def pay(order_id: int, user_id: int, amount: int) -> None:
    payload = OrderPaid(order_id=order_id, user_id=user_id, amount=amount).model_dump()
    with Session(engine) as session, session.begin():
        session.add(Order(id=order_id, user_id=user_id, amount=amount))
        session.flush()  # write the order first, so that its row lock orders the events
        session.add(OutboxEvent(aggregate_id=str(order_id), event_type="OrderPaid", payload=payload))


if __name__ == "__main__":
    pay(*map(int, sys.argv[1:]))
