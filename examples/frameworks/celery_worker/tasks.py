"""A Celery worker's tasks."""

import os

from celery import Celery, current_task

app = Celery(broker=os.environ["AMQP_URL"])
app.conf.task_default_queue = os.environ["QUEUE"]
# Remote control would leave exchanges on the broker that the tests share.
app.conf.worker_enable_remote_control = False


def record(handler: str, order_id: int, customer: str) -> None:
    with open(os.environ["HANDLED_FILE"], "a", encoding="utf-8") as file:
        file.write(f"{handler} {order_id} {customer} {current_task.request.id}\n")


@app.task(name="OrderPaid")
def paid(orderId: int, customer: str) -> None:
    record("paid", orderId, customer)


@app.task(name="OrderShipped")
def shipped(orderId: int, customer: str) -> None:
    record("shipped", orderId, customer)
