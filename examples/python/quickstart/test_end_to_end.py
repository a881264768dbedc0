import subprocess
from pathlib import Path
from random import randrange
from threading import Thread
from wsgiref.simple_server import make_server

from sales import engine, inbox, sell
from sqlalchemy import text


def test_a_committed_sale_is_billed() -> None:
    sale = {"id": randrange(2**31), "amount": 250}
    sell(**sale)

    with make_server("127.0.0.1", 8000, inbox.wsgi(Path("webhook.key").read_text())) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        consign = subprocess.run(["consign", "run", "--until-idle", "--timeout", "30s"], check=False)
        server.shutdown()

    assert consign.returncode == 0
    with engine.connect() as db:
        assert db.scalar(text("SELECT SUM(amount) FROM invoice WHERE sale_id = :id"), sale) == 250
