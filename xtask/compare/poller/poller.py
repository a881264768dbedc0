"""A plain batch poller: the best case of what consign's users replace.

It reads 1,000 pending rows by id, publishes them, waits for all confirmations, and marks them with one
UPDATE. It has no lease, checksum, retry table or metrics, and stops at the first error.

Usage: poller.py DATABASE_URL KAFKA_ADDRESS TOPIC
"""

import sys
import time
from collections.abc import Sequence
from typing import Protocol
from urllib.parse import urlsplit

import psycopg
import pymysql
from confluent_kafka import KafkaError, KafkaException, Message, Producer

SELECT_PENDING = (
    "SELECT id, aggregate_id, type, payload FROM outbox WHERE sent_at IS NULL ORDER BY id LIMIT 1000"
)
IDLE_SECONDS = 0.1

Row = tuple[int, str, str, str]


class Outbox(Protocol):
    def read_pending(self) -> Sequence[Row]: ...

    def mark_sent(self, ids: list[int]) -> None: ...


class PostgresOutbox:
    def __init__(self, url: str) -> None:
        self.connection = psycopg.connect(url, autocommit=True)

    def read_pending(self) -> Sequence[Row]:
        return self.connection.execute(SELECT_PENDING).fetchall()

    def mark_sent(self, ids: list[int]) -> None:
        self.connection.execute("UPDATE outbox SET sent_at = now() WHERE id = ANY(%s::bigint[])", [ids])


class MysqlOutbox:
    def __init__(self, url: str) -> None:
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
        self.cursor.execute(SELECT_PENDING)
        return self.cursor.fetchall()

    def mark_sent(self, ids: list[int]) -> None:
        self.cursor.execute("UPDATE outbox SET sent_at = NOW(6) WHERE id IN %s", [ids])


def raise_if_failed(error: KafkaError | None, _message: Message) -> None:
    if error is not None:
        raise KafkaException(error)


def poll(outbox: Outbox, producer: Producer, topic: str) -> None:
    while True:
        rows = outbox.read_pending()
        if not rows:
            time.sleep(IDLE_SECONDS)
            continue
        for row_id, key, event_type, payload in rows:
            producer.produce(
                topic,
                payload,
                key,
                headers=[("id", str(row_id)), ("type", event_type)],
                on_delivery=raise_if_failed,
            )
        producer.flush()
        outbox.mark_sent([row[0] for row in rows])


def main() -> None:
    url, kafka_address, topic = sys.argv[1:]
    outbox = MysqlOutbox(url) if url.startswith("mysql:") else PostgresOutbox(url)
    producer = Producer({"bootstrap.servers": kafka_address, "enable.idempotence": True, "acks": "all"})
    poll(outbox, producer, topic)


if __name__ == "__main__":
    main()
