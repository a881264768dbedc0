"""Runs the files at the start of the Python guide, unchanged."""

import fcntl
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

import pytest

from languages import EXAMPLES, ROOT, plain_url, sqlalchemy_url
from servers import DEADLINE_SECONDS, Broker, Database, Processes, variable

FOLDER = EXAMPLES / "python/quickstart"
QUEUES = ["billing", "billing-dead"]


def test_quickstart_has_at_most_50_lines_and_the_guide_shows_all_of_them() -> None:
    files = [file for file in FOLDER.iterdir() if file.is_file()]
    guide = (ROOT / "docs/guides/python.md").read_text()
    lines = [line for file in files for line in file.read_text().splitlines()]

    assert len(lines) <= 50
    assert max(map(len, lines)) <= 110
    for file in files:
        assert f"<!-- file: {file.relative_to(ROOT)} -->" in guide


@pytest.mark.servers
def test_each_sale_gets_one_invoice(database: Database, broker: Broker) -> None:
    processes = Processes()
    variables = {"DATABASE_URL": sqlalchemy_url(database.url), "AMQP_URL": broker.url}
    with ExitStack() as cleanup:
        # The files fix the names of the queues, so test runs that share a broker take turns.
        turn = cleanup.enter_context(Path(tempfile.gettempdir(), "consign-quickstart.lock").open("a"))
        fcntl.flock(turn, fcntl.LOCK_EX)
        broker.delete("sales", QUEUES)  # left behind by an interrupted run
        cleanup.callback(broker.delete, "sales", QUEUES)
        cleanup.callback(processes.kill_all)
        processes.start(
            [variable("BINARY"), "run"], FOLDER, variables | {"DATABASE_URL": plain_url(database.url)}
        )
        processes.until("the queues", lambda: [broker.counts(queue) for queue in QUEUES], [(0, 0)] * 2)
        consumer = processes.start([sys.executable, "consumer.py"], FOLDER, variables)

        lock = "LOCK TABLES invoice READ" if database.is_mysql else "LOCK invoice IN SHARE MODE"
        with database.holding(lock):
            producer = processes.start([sys.executable, "producer.py"], FOLDER, variables, service=False)
            assert producer.wait(DEADLINE_SECONDS) == 0
            processes.until("the invoice's INSERT", lambda: database.is_waiting("INSERT INTO invoice%"))
            processes.until("an uncommitted marker", lambda: database.has_uncommitted("consumed_operation"))
            processes.kill(consumer)
        consumer = processes.start([sys.executable, "consumer.py"], FOLDER, variables)
        sales = database.rows("SELECT id, amount FROM sale")
        assert len(sales) == 1
        processes.until("the invoice", lambda: database.rows("SELECT * FROM invoice"), sales)

        [(event_id,)] = database.rows("SELECT event_id FROM outbox_event")
        broker.publish("sales", "Sold", event_id, b'{"id": "a duplicate", "amount": 100}')
        broker.publish("sales", "Sold", "bad", b"not JSON")
        broker.publish("sales", "Sold", None, b'{"id": "no message id", "amount": 100}')
        dead: list[bytes] = []

        def collect() -> list[bytes]:
            dead.extend(broker.take("billing-dead"))
            return dead

        processes.until("the dead letters", collect, [b"not JSON", b'{"id": "no message id", "amount": 100}'])
        processes.kill(consumer)
        processes.until("an empty queue", lambda: broker.counts("billing"), (0, 0))
        assert database.rows("SELECT * FROM invoice") == sales
