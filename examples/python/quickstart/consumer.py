import json
import os

import pika
from sqlalchemy import create_engine, exc, text

MARK = "INSERT INTO consumed_operation (consumer_name, business_key, event_id) VALUES ('billing', :id, :id)"
engine = create_engine(os.environ["DATABASE_URL"], pool_pre_ping=True, hide_parameters=True)
channel = pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"])).channel()
channel.basic_qos(prefetch_count=1)
for delivery, meta, body in channel.consume("billing"):
    assert delivery and delivery.delivery_tag and meta and body is not None  # for type checkers
    try:
        with engine.begin() as db:  # the marker and the invoice are stored together
            db.execute(text(MARK), {"id": meta.message_id})
            db.execute(text("INSERT INTO invoice VALUES (:id, :amount)"), json.loads(body))
    except exc.OperationalError:
        raise  # the database is down, so the message stays in the queue
    except Exception as error:  # if the marker exists already, the message is only a duplicate
        if not (meta.message_id and type(error) is exc.IntegrityError and "consumed_operation" in str(error)):
            print(f"moving {meta.message_id!r} to billing-dead: {error!r}")
            channel.basic_reject(delivery.delivery_tag, requeue=False)
            continue
    channel.basic_ack(delivery.delivery_tag)
