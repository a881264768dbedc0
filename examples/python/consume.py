"""Reads the queue itself. It exits when it loses the broker, so run it under a supervisor."""

import os

import pika

from shop import inbox

broker = pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"]))
channel = broker.channel()
channel.basic_qos(prefetch_count=1)
for delivery, message, body in channel.consume(os.environ.get("QUEUE", "shop-points")):
    assert delivery and delivery.delivery_tag and message and body is not None  # for type checkers
    while (result := inbox.handle(message.message_id, message.type, body, message.headers)).action == "retry":
        broker.sleep(result.retry_after)  # unlike time.sleep, this sends heartbeats
    if result.action == "ack":
        channel.basic_ack(delivery.delivery_tag)
    else:
        channel.basic_reject(delivery.delivery_tag, requeue=False)
raise SystemExit("the broker cancelled the consumer; check that the queue exists")
