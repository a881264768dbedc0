from collections.abc import Iterator

import pytest
from consign_outbox import Reject
from consign_outbox.testing import assert_emitted, deliver
from sqlalchemy import text
from sqlalchemy.orm import Session

from shop import OrderPaid, award_welcome_points, engine, inbox, pay

PAID = {"orderId": 900, "userId": 900, "amount": 100}


@pytest.fixture
def session() -> Iterator[Session]:
    with Session(engine) as session:
        yield session
        session.rollback()


def test_paying_emits_an_event(session: Session) -> None:
    pay(session, OrderPaid(order_id=900, user_id=900, amount=100))

    assert_emitted(session, "OrderPaid", PAID)


def test_an_order_earns_points_once(session: Session) -> None:
    session.execute(text("INSERT INTO account (user_id) VALUES (900)"))

    assert deliver(session, inbox, "OrderPaid", PAID) == "applied"
    assert deliver(session, inbox, "OrderPaid", PAID) == "duplicate"  # under another message id
    assert session.scalar(text("SELECT points FROM account WHERE user_id = 900")) == 100


def test_an_unknown_user_is_rejected(session: Session) -> None:
    with pytest.raises(Reject, match="no account"):
        deliver(session, inbox, "OrderPaid", PAID)


def test_a_user_is_welcomed_once(session: Session) -> None:
    session.execute(text("INSERT INTO account (user_id) VALUES (900)"))

    assert [award_welcome_points(session, 900, event_id) for event_id in ("e1", "e2")] == [True, False]
    assert session.scalar(text("SELECT points FROM account WHERE user_id = 900")) == 10
