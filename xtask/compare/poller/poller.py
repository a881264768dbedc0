"""A plain batch poller: the best case of what consign's users replace.

It reads 1,000 pending rows in order, publishes them, waits for all confirmations, and marks them with one
UPDATE. It has no lease, checksum, retry table or metrics, and stops at the first error.

Usage: poller.py DATABASE_URL outbox|outbox_event KAFKA_ADDRESS TOPIC
"""

import sys
import time
from collections.abc import Sequence
from typing import Any, NamedTuple, Protocol
from urllib.parse import urlsplit

import psycopg
import pymysql
from confluent_kafka import KafkaError, KafkaException, Message, Producer

IDLE_SECONDS = 0.1

# A row ends with the event's id, key, type and payload. The UPDATE finds the row by its first column, which
# may be that id.
Row = tuple[Any, ...]


class Statements(NamedTuple):
    read_pending: str
    mark_sent: str


READ_PLAIN = "SELECT id, aggregate_id, type, payload FROM outbox WHERE sent_at IS NULL ORDER BY id LIMIT 1000"
# consign's table is read through its order index, and updated by the key that costs the database least.
POSTGRES = {
    "outbox": Statements(READ_PLAIN, "UPDATE outbox SET sent_at = now() WHERE id = ANY(%s::bigint[])"),
    "outbox_event": Statements(
        "SELECT sequence, event_id, aggregate_id, event_type, payload::text FROM outbox_event"
        " WHERE (status = 'NEW') IS TRUE ORDER BY sequence + 0 LIMIT 1000",
        "UPDATE outbox_event SET status = 'SENT', sent_at = now() WHERE sequence = ANY(%s::bigint[])",
    ),
}
MYSQL = {
    "outbox": Statements(READ_PLAIN, "UPDATE outbox SET sent_at = NOW(6) WHERE id IN %s"),
    "outbox_event": Statements(
        "SELECT event_id, aggregate_id, event_type, payload FROM outbox_event FORCE INDEX (idx_order)"
        " WHERE status = 'NEW' ORDER BY sequence LIMIT 1000",
        # Like consign, free the row's padding, so that the row does not grow.
        "UPDATE outbox_event SET status = 'SENT', sent_at = NOW(6), consign_room = NULL WHERE event_id IN %s",
    ),
}


class Outbox(Protocol):
    def read_pending(self) -> Sequence[Row]: ...

    def mark_sent(self, ids: list[int | str]) -> None: ...


class PostgresOutbox:
    def __init__(self, url: str, table: str) -> None:
        self.statements = POSTGRES[table]
        self.connection = psycopg.connect(url, autocommit=True)

    def read_pending(self) -> Sequence[Row]:
        return self.connection.execute(self.statements.read_pending).fetchall()

    def mark_sent(self, ids: list[int | str]) -> None:
        self.connection.execute(self.statements.mark_sent, [ids])


class MysqlOutbox:
    def __init__(self, url: str, table: str) -> None:
        self.statements = MYSQL[table]
        parts = urlsplit(url)
        self.cursor = pymysql.connect(
            host=parts.hostname,
            port=parts.port or 3306,
            user=parts.username,
            database=parts.path.removeprefix("/"),
            autocommit=True,
            ssl_disabled=True,
        ).cursor()

    def read_pending(self) -> Sequence[Row]:
        self.cursor.execute(self.statements.read_pending)
        return self.cursor.fetchall()

    def mark_sent(self, ids: list[int | str]) -> None:
        self.cursor.execute(self.statements.mark_sent, [ids])


def raise_if_failed(error: KafkaError | None, _message: Message) -> None:
    if error is not None:
        raise KafkaException(error)


def poll(outbox: Outbox, producer: Producer, topic: str) -> None:
    while True:
        rows = outbox.read_pending()
        if not rows:
            time.sleep(IDLE_SECONDS)
            continue
        for row in rows:
            event_id, key, event_type, payload = row[-4:]
            producer.produce(
                topic,
                payload,
                key,
                headers=[("id", str(event_id)), ("type", event_type)],
                on_delivery=raise_if_failed,
            )
        producer.flush()
        outbox.mark_sent([row[0] for row in rows])


def main() -> None:
    url, table, kafka_address, topic = sys.argv[1:]
    outbox = MysqlOutbox(url, table) if url.startswith("mysql:") else PostgresOutbox(url, table)
    producer = Producer({"bootstrap.servers": kafka_address, "enable.idempotence": True, "acks": "all"})
    poll(outbox, producer, topic)


if __name__ == "__main__":
    main()
