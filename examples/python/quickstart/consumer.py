import json
import os

import pika
from sqlalchemy import create_engine, exc, text

SEEN = "SELECT 1 FROM consumed_operation WHERE consumer_name = 'billing' AND business_key = :id"
MARK = "INSERT INTO consumed_operation (consumer_name, business_key, event_id) VALUES ('billing', :id, :id)"
engine = create_engine(os.environ["DATABASE_URL"], pool_pre_ping=True, hide_parameters=True)
channel = pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"])).channel()
channel.basic_qos(prefetch_count=1)
for delivery, message, body in channel.consume("billing"):
    assert delivery and delivery.delivery_tag and message and body is not None  # for type checkers
    try:
        with engine.begin() as db:  # the marker and the invoice are stored together
            if not db.scalar(text(SEEN), {"id": message.message_id}):
                db.execute(text(MARK), {"id": message.message_id})
                db.execute(text("INSERT INTO invoice VALUES (:id, :amount)"), json.loads(body))
        channel.basic_ack(delivery.delivery_tag)
    except exc.OperationalError:
        raise  # the database is down, so the message stays in the queue
    except Exception as error:
        print(f"moving {message.message_id!r} to billing-dead: {error!r}")
        channel.basic_reject(delivery.delivery_tag, requeue=False)
