from random import randrange

from sales import engine, inbox, sell
from sqlalchemy import text


def test_a_committed_sale_is_billed() -> None:
    sale = {"id": randrange(2**31), "amount": 250}
    sell(**sale)

    inbox.run_worker(until_idle=True)

    with engine.connect() as db:
        assert db.scalar(text("SELECT SUM(amount) FROM invoice WHERE sale_id = :id"), sale) == 250
