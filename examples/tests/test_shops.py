"""Runs each shop on each database, as examples/README.md specifies it.

The steps share one scenario, because starting the programs takes most of the time.
"""

import base64
import hashlib
import json
import os
import shutil
import socket
from contextlib import ExitStack, closing
from datetime import UTC, datetime
from http.client import HTTPConnection
from pathlib import Path
from subprocess import Popen

import pytest
from standardwebhooks.webhooks import Webhook

from languages import EXAMPLES, LANGUAGES, Language, plain_url
from servers import DEADLINE_SECONDS, Broker, Database, Link, Processes, reserved_port, variable

LOCK_ACCOUNT = "SELECT 1 FROM account WHERE user_id = 7 FOR UPDATE"


def payload(order: object, amount: object, user: object = 7) -> bytes:
    return json.dumps({"orderId": order, "userId": user, "amount": amount}).encode()


BAD_PAYLOADS = [
    b"not JSON",
    b"\xff\xfe",
    b"null",
    b"[]",
    b'{"userId": 7, "amount": 1}',
    payload(90, "1"),
    payload(91, -1),
    payload(92, 1.5),
    payload(93, 2**64),
    payload(94, 1, user=8),  # has no account
]


class Shop:
    """consign and the programs of one language, with their own database and queues."""

    def __init__(
        self, language: Language, database: Database, broker: Broker, folder: Path, cleanup: ExitStack
    ) -> None:
        self.language, self.database, self.broker = language, database, broker
        self.name = str(database.url.database)
        self.queue = f"{self.name}-points"
        self.port = cleanup.enter_context(reserved_port())
        self.secret = f"whsec_{base64.b64encode(os.urandom(32)).decode()}"
        self.total = 0  # the expected value of both points and spent
        self.processes = Processes()
        self.until = self.processes.until
        server = (str(database.url.host), database.url.port or (3306 if database.is_mysql else 5432))
        self.links = {name: cleanup.enter_context(closing(Link(*server))) for name in ("consume", "receive")}
        queues = [self.queue, f"{self.queue}-dead", f"{self.name}-spending"]
        cleanup.callback(broker.delete, f"{self.name}-events", queues)
        cleanup.callback(self.processes.kill_all)
        self.start_consign(folder)
        self.start_services()

    def start_consign(self, folder: Path) -> None:
        config = (EXAMPLES / "shop/consign.toml").read_text()
        config = config.replace('"shop-', f'"{self.name}-').replace(":8080/", f":{self.port}/")
        (folder / "consign.toml").write_text(config)
        (folder / "webhook.key").touch(mode=0o600)
        (folder / "webhook.key").write_text(self.secret)
        shutil.copy(EXAMPLES / "shop/schema.sql", folder)
        variables = {
            "DATABASE_URL": plain_url(self.database.url),
            "AMQP_URL": self.broker.url,
            "CONSIGN__DESTINATION__RECEIVER__RETRY": "{ base_seconds = 1, cap_seconds = 1 }",
            "CONSIGN__RELAY__POLL_MAX_MILLISECONDS": "250",
        }
        self.processes.start([variable("BINARY"), "run"], folder, variables)
        self.until("consign to start", lambda: self.broker.counts(f"{self.name}-spending"), (1, 0))

    def start(self, program: str, *arguments: str) -> Popen[bytes]:
        link = self.links.get(program)
        url = self.database.url.set(host="127.0.0.1", port=link.port) if link else self.database.url
        variables = {
            **self.language.environment,
            "DATABASE_URL": self.language.database_url(url),
            "AMQP_URL": self.broker.url,
            "QUEUE": self.queue,
            "PORT": str(self.port),
            "WEBHOOK_SECRET": self.secret,
        }
        command = [*self.language.program(program), *arguments]
        return self.processes.start(command, self.language.folder, variables, service=link is not None)

    def start_services(self) -> None:
        self.consumer, self.receiver = self.start("consume"), self.start("receive")
        self.until("the receiver to listen", self.is_listening)

    def is_listening(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def publish(self, message_id: str, body: bytes) -> None:
        """Publishes to the consumer, and through consign to the receiver."""
        self.broker.publish(f"{self.name}-events", "OrderPaid", message_id, body)

    def post(self, key: str, body: bytes, changed_headers: dict[str, str] | None = None) -> int:
        now = datetime.now(UTC)
        headers = {
            "Content-Type": "application/json",
            "Consign-Event-Type": "OrderPaid",
            "Idempotency-Key": key,
            "webhook-id": key,
            "webhook-timestamp": str(int(now.timestamp())),
            "webhook-signature": Webhook(self.secret).sign(key, now, body),
        } | (changed_headers or {})
        with closing(HTTPConnection("127.0.0.1", self.port, timeout=DEADLINE_SECONDS)) as connection:
            connection.request("POST", "/events", body, {k: v for k, v in headers.items() if v})
            return connection.getresponse().status

    def account(self) -> object:
        return self.database.rows("SELECT points, spent FROM account")[0]

    def until_applied(self, amount: int) -> None:
        self.total += amount
        self.until("points and spent", self.account, (self.total, self.total))

    def until_dead(self, bodies: list[bytes]) -> None:
        dead: list[bytes] = []

        def collect() -> list[bytes]:
            dead.extend(self.broker.take(f"{self.queue}-dead"))
            return sorted(dead)

        self.until("the dead letters", collect, sorted(bodies))

    def until_both_are_inside_their_transactions(self) -> None:
        """Waits until both programs have written their deduplication row and wait for the account's lock."""
        db = self.database
        self.until("the consumer's UPDATE", lambda: db.is_waiting("UPDATE%account%points%"))
        self.until("the receiver's UPDATE", lambda: db.is_waiting("UPDATE%account%spent%"))
        marker = ("consumed_operation", "consumer_name = 'points'")
        self.until("an uncommitted marker", lambda: db.has_uncommitted(*marker))
        self.until("an uncommitted idempotency key", lambda: db.has_uncommitted("received_request"))


def order_and_event_commit_together(shop: Shop) -> None:
    db = shop.database
    with db.holding("LOCK TABLES outbox_event READ" if db.is_mysql else "LOCK outbox_event IN SHARE MODE"):
        producer = shop.start("produce", "1", "7", "100")
        shop.until("the event's INSERT", lambda: producer.poll() or db.is_waiting("INSERT%outbox_event%"))
        shop.until("an uncommitted order", lambda: db.has_uncommitted("purchase_order"))
    assert producer.wait(DEADLINE_SECONDS) == 0

    shop.until_applied(100)
    assert db.rows("SELECT id, user_id, amount FROM purchase_order") == [(1, 7, 100)]
    assert db.rows("""
        SELECT business_key, fingerprint, aggregate_id, event_type
        FROM (SELECT event_id, aggregate_id, event_type FROM outbox_event) AS event
        JOIN consumed_operation USING (event_id) WHERE consumer_name = 'points'
    """) == [("order:1:paid", hashlib.sha256(b"7:100").hexdigest(), "1", "OrderPaid")]


def duplicates_have_no_effect_and_a_conflict_is_dead_lettered(shop: Shop) -> None:
    shop.publish("first", payload(2, 20))
    shop.until_applied(20)

    shop.publish("first", payload(2, 20))
    shop.publish("new-id", b'{"amount":20,"note":"another spelling","userId":7,"orderId":2}')
    shop.publish("conflict", payload(2, 999))

    shop.until_dead([payload(2, 999)])
    conflicts = "SELECT business_key FROM consign_conflict"
    shop.until("consign to record the conflict", lambda: shop.database.rows(conflicts), [("order:2:paid",)])
    assert shop.account() == (shop.total, shop.total)


def bad_messages_are_dead_lettered(shop: Shop) -> None:
    bodies = [*BAD_PAYLOADS, payload(95, 2**63 - 1)]  # the last one overflows the column
    for body in bodies:
        shop.broker.publish("", shop.queue, None, body)

    shop.until_dead(bodies)


def receiver_verifies_and_deduplicates(shop: Shop) -> None:
    body = payload(3, 3)
    wrong_signature = f"v1,{base64.b64encode(bytes(32)).decode()}"
    for changed in ({"webhook-signature": wrong_signature}, {"webhook-signature": ""}):
        assert shop.post("key", body, changed) == 401
    assert shop.post("key", body, {"Idempotency-Key": "unsigned"}) == 401
    for bad in filter(bytes.isascii, BAD_PAYLOADS):  # some libraries verify only UTF-8
        assert shop.post("key", bad) == 422, bad

    # None of those requests has used up the key.
    assert [shop.post("key", body), shop.post("key", body)] == [204, 204]
    shop.broker.publish("", shop.queue, None, body)  # also shows that a message needs no id
    shop.until_applied(3)


def database_outage_loses_nothing(shop: Shop) -> None:
    links = shop.links.values()
    with shop.database.holding(LOCK_ACCOUNT):
        shop.publish("outage", payload(4, 4_000))
        shop.until_both_are_inside_their_transactions()
        for link in links:
            link.cut()
    shop.until("both programs to fail to reconnect", lambda: all(link.refused for link in links))
    assert shop.account() == (shop.total, shop.total)

    for link in links:
        link.restore()
    shop.until_applied(4_000)


def kill_inside_the_transactions_has_one_effect(shop: Shop) -> None:
    with shop.database.holding(LOCK_ACCOUNT):
        shop.publish("kill", payload(5, 50_000))
        shop.until_both_are_inside_their_transactions()
        shop.processes.kill(shop.consumer)
        shop.processes.kill(shop.receiver)
    assert shop.account() == (shop.total, shop.total)

    shop.start_services()
    shop.until_applied(50_000)


def every_message_was_acknowledged(shop: Shop) -> None:
    # Messages are settled in order, so this dead letter follows the last acknowledgement.
    shop.broker.publish("", shop.queue, None, b"last")
    shop.until_dead([b"last"])
    shop.processes.kill(shop.consumer)  # returns unacknowledged messages to the queue

    shop.until("an empty queue", lambda: shop.broker.counts(shop.queue), (0, 0))
    unsent = "SELECT status FROM outbox_event WHERE status <> 'SENT'"
    shop.until("consign to finish", lambda: shop.database.rows(unsent), [])
    assert shop.account() == (shop.total, shop.total)
    assert len(shop.database.rows("SELECT 1 FROM consumed_operation WHERE consumer_name = 'points'")) == 5
    assert len(shop.database.rows("SELECT 1 FROM received_request")) == 5


@pytest.mark.servers
@pytest.mark.parametrize("language", LANGUAGES, ids=lambda language: language.name)
def test_each_order_has_one_effect(
    language: Language, database: Database, broker: Broker, tmp_path: Path
) -> None:
    language.prepare()
    with ExitStack() as cleanup:
        shop = Shop(language, database, broker, tmp_path, cleanup)
        order_and_event_commit_together(shop)
        duplicates_have_no_effect_and_a_conflict_is_dead_lettered(shop)
        bad_messages_are_dead_lettered(shop)
        receiver_verifies_and_deduplicates(shop)
        database_outage_loses_nothing(shop)
        kill_inside_the_transactions_has_one_effect(shop)
        every_message_was_acknowledged(shop)
