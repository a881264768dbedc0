from consign_outbox.testing import deliver
from sales import engine, inbox
from sqlalchemy import text
from sqlalchemy.orm import Session


def test_a_sale_gets_one_invoice() -> None:
    with Session(engine) as db:  # never commits
        deliver(db, inbox, "Sold", {"id": 0, "amount": 100})  # delivers twice
        assert db.scalar(text("SELECT SUM(amount) FROM invoice WHERE sale_id = 0")) == 100
