"""Runs each shop with consign and RabbitMQ. The conformance suite of the packages covers the faults."""

import json
import shutil
import socket
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from languages import LANGUAGES
from projects import Command, plain_url
from servers import DEADLINE_SECONDS, Broker, Database, Processes, reserved_port, variable
from service import new_secret
from shop_python import DJANGO, FLASK, PSYCOPG
from shops import EXAMPLES, Language

pytestmark = pytest.mark.servers


def payload(order: object, amount: object, user: object = 7) -> bytes:
    return json.dumps({"orderId": order, "userId": user, "amount": amount}).encode()


BAD_PAYLOADS = [
    payload(2, 999),  # a conflict
    payload(90, 1, user=8),  # has no account
    b"not JSON",
]


class Shop:
    """consign and the programs of one language, with their own database and queues."""

    def __init__(
        self, language: Language, database: Database, broker: Broker, folder: Path, port: int
    ) -> None:
        self.language, self.database, self.broker = language, database, broker
        self.folder, self.port = folder, port
        self.name = str(database.url.database)
        self.queue = f"{self.name}-points"
        self.processes = Processes()
        self.until = self.processes.until
        self.variables = {
            "DATABASE_URL": language.database_url(database.url),
            "AMQP_URL": broker.url,
            "QUEUE": self.queue,
            "PORT": str(port),
            "WEBHOOK_SECRET": new_secret(),
        }
        self.consign_variables = {"DATABASE_URL": plain_url(database.url), "AMQP_URL": broker.url}

    def write_config(self, config_name: str) -> None:
        config = (EXAMPLES / "shop" / config_name).read_text()
        config = config.replace('"shop-', f'"{self.name}-').replace(":8080/", f":{self.port}/")
        (self.folder / "consign.toml").write_text(config)
        (self.folder / "webhook.key").touch(mode=0o600)
        (self.folder / "webhook.key").write_text(self.variables["WEBHOOK_SECRET"])
        shutil.copy(EXAMPLES / "shop/schema.sql", self.folder)

    def start_consign(self, config_name: str, consumers: int) -> None:
        self.write_config(config_name)
        self.processes.start([variable("BINARY"), "run"], self.folder, self.consign_variables)
        self.until("consign to start", lambda: self.broker.counts(self.queue), (consumers, 0))

    def consign(self, *arguments: str) -> str:
        command = [variable("BINARY"), *arguments]
        return subprocess.check_output(command, cwd=self.folder, env=self.consign_variables, text=True)

    def start(self, command: Command, *, service: bool = True) -> subprocess.Popen[bytes]:
        command = [word.replace("{port}", str(self.port)) for word in command]
        return self.processes.start(command, self.language.project.folder, self.variables, service=service)

    def is_listening(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def publish(self, message_id: str, body: bytes) -> None:
        self.broker.publish(f"{self.name}-events", "OrderPaid", message_id, body)

    def until_points(self, points: int) -> None:
        self.until("the points", lambda: self.database.rows("SELECT points FROM account"), [(points,)])

    def deliver_duplicates_and_bad_messages(self) -> None:
        """Adds 23 points to the first 100."""
        self.publish("first", payload(2, 20))
        self.until_points(120)
        self.publish("first", payload(2, 20))
        self.publish("new-id", b'{"amount":20,"note":"another spelling","userId":7,"orderId":2}')
        for index, body in enumerate(BAD_PAYLOADS):
            self.publish(f"bad-{index}", body)
        self.publish("last", payload(3, 3))
        self.until_points(123)


@pytest.fixture
def shop(language: Language, database: Database, broker: Broker, tmp_path: Path) -> Iterator[Shop]:
    language.project.prepare()
    with ExitStack() as cleanup:
        shop = Shop(language, database, broker, tmp_path, cleanup.enter_context(reserved_port()))
        cleanup.callback(broker.delete, f"{shop.name}-events", [shop.queue, f"{shop.queue}-dead"])
        cleanup.callback(shop.processes.kill_all)
        yield shop


@pytest.mark.parametrize(
    "language",
    [*LANGUAGES, DJANGO, *(pytest.param(each, marks=pytest.mark.full) for each in (FLASK, PSYCOPG))],
    ids=lambda language: language.name,
)
def test_each_pushed_order_has_one_effect(language: Language, shop: Shop) -> None:
    shop.start(language.serve)
    shop.start_consign("consign.toml", consumers=1)
    shop.until("the endpoint", shop.is_listening)

    assert shop.start(language.pay, service=False).wait(DEADLINE_SECONDS) == 0
    shop.until_points(100)
    shop.deliver_duplicates_and_bad_messages()

    unsent = "SELECT status FROM outbox_event WHERE status <> 'SENT'"
    shop.until("the dead letters", lambda: shop.database.rows(unsent), [("DEAD",)] * len(BAD_PAYLOADS))
    assert "the user has no account" in shop.consign("dead", "list", "--consumer", "points", "--json")
    assert shop.database.rows("SELECT id, user_id, amount FROM purchase_order") == [(1, 7, 100)]
    shop.until_points(123)


@pytest.mark.parametrize("language", LANGUAGES, ids=lambda language: language.name)
def test_each_order_from_the_queue_has_one_effect(language: Language, shop: Shop) -> None:
    assert language.consume
    shop.start_consign("external.toml", consumers=0)
    consumer = shop.start(language.consume)

    shop.database.execute(
        "INSERT INTO outbox_event (event_id, event_type, payload) "
        """VALUES ('e-1', 'OrderPaid', '{"orderId": 1, "userId": 7, "amount": 100}')"""
    )
    shop.until_points(100)
    shop.until("the event", lambda: shop.database.rows("SELECT status FROM outbox_event"), [("SENT",)])
    # This fails unless the marker has the key and the fingerprint that consign computes from the event.
    shop.consign("reconcile", "--check", "points", "--grace", "0s")
    shop.deliver_duplicates_and_bad_messages()

    # Messages are settled in order, so this dead letter follows the last acknowledgement.
    shop.publish("end", b"end")
    dead = f"{shop.queue}-dead"
    shop.until("the dead letters", lambda: shop.broker.counts(dead), (0, len(BAD_PAYLOADS) + 1))
    assert sorted(shop.broker.take(dead)) == sorted([*BAD_PAYLOADS, b"end"])
    shop.processes.kill(consumer)  # returns unacknowledged messages to the queue
    shop.until("an empty queue", lambda: shop.broker.counts(shop.queue), (0, 0))
    shop.until_points(123)


@pytest.mark.parametrize("language", LANGUAGES, ids=lambda language: language.name)
def test_the_shops_own_tests_pass_without_a_broker_and_leave_no_rows(language: Language, shop: Shop) -> None:
    assert language.test
    shop.write_config("consign.toml")
    shop.consign("migrate")
    shop.database.execute((EXAMPLES / "shop/schema.sql").read_text())

    language.project.run(language.test, DATABASE_URL=shop.variables["DATABASE_URL"])

    for table in ("outbox_event", "consumed_operation", "purchase_order"):
        assert shop.database.rows(f"SELECT 1 FROM {table}") == []
