"""Awards points once for each paid order."""

import hashlib
import logging
import os

import pika
from pika.adapters.blocking_connection import BlockingChannel
from pika.spec import Basic, BasicProperties
from pydantic import ValidationError
from sqlalchemy import text
from sqlalchemy.exc import DBAPIError, IntegrityError

from shop import OrderPaid, engine

log = logging.getLogger(__name__)

INSERT_MARKER = text("""
    INSERT INTO consumed_operation (consumer_name, business_key, event_id, fingerprint)
    VALUES ('points', :key, :event_id, :fingerprint)""")
SELECT_MARKER = text("""
    SELECT fingerprint FROM consumed_operation WHERE consumer_name = 'points' AND business_key = :key""")
ADD_POINTS = text("UPDATE account SET points = points + :amount WHERE user_id = :user_id")


class BadMessageError(Exception):
    """The message can never succeed."""


def award(event_id: str | None, order: OrderPaid) -> None:
    key = f"order:{order.order_id}:paid"
    fingerprint = hashlib.sha256(f"{order.user_id}:{order.amount}".encode()).hexdigest()
    with engine.connect() as db:  # rolls back unless it reaches the commit
        try:
            db.execute(INSERT_MARKER, {"key": key, "event_id": event_id, "fingerprint": fingerprint})
        except IntegrityError:
            db.rollback()
            if db.scalar(SELECT_MARKER, {"key": key}) == fingerprint:
                return  # a duplicate
            raise BadMessageError(f"{key} was already applied with other content") from None
        if db.execute(ADD_POINTS, {"amount": order.amount, "user_id": order.user_id}).rowcount != 1:
            raise BadMessageError(f"the user of {key} has no account")
        db.commit()


def process(event_id: str | None, body: bytes, broker: pika.BlockingConnection) -> None:
    """Retries until the message is applied, or raises BadMessageError."""
    while True:
        try:
            return award(event_id, OrderPaid.model_validate_json(body))
        except ValidationError:
            raise BadMessageError("the payload is invalid") from None
        except DBAPIError as error:
            if str(getattr(error.orig, "sqlstate", None)).startswith("22"):
                raise BadMessageError("the database refused a value") from None
            log.warning("retrying message %s after a database error: %s", event_id, error.orig)
            broker.sleep(1)  # unlike time.sleep, this sends heartbeats


def on_message(
    channel: BlockingChannel, delivery: Basic.Deliver, message: BasicProperties, body: bytes
) -> None:
    assert delivery.delivery_tag is not None
    event_id = message.message_id if isinstance(message.message_id, str) else None
    try:
        process(event_id, body, channel.connection)
    except BadMessageError as error:
        log.error("dead-lettering message %s: %s", event_id, error)
        channel.basic_reject(delivery.delivery_tag, requeue=False)
    else:
        channel.basic_ack(delivery.delivery_tag)


if __name__ == "__main__":
    with pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"])) as broker:
        channel = broker.channel()
        channel.basic_qos(prefetch_count=1)
        channel.basic_consume(os.environ.get("QUEUE", "shop-points"), on_message)
        channel.start_consuming()
    raise SystemExit("the broker cancelled the consumer; check that the queue exists")
