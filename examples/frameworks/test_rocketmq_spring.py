"""Unchanged rocketmq-spring listeners consume a source table that consign publishes without a proxy."""

import json
import subprocess
from contextlib import ExitStack
from pathlib import Path
from uuid import uuid4

import pytest

from projects import plain_url
from servers import DEADLINE_SECONDS, Database, variable
from spring_service import running

pytestmark = [pytest.mark.servers, pytest.mark.full]

TABLE = """CREATE TABLE local_message (id BIGINT PRIMARY KEY, order_no VARCHAR(40), tag VARCHAR(20),
    msg_keys VARCHAR(40), tenant VARCHAR(20), payload TEXT, status INT NOT NULL, KEY (status, id))"""
CONFIG = """
store.url = "{database}"
route = [{{ event_type = "*", destination = "main", key = "{name}" }}]

[[outbox]]
table = "consign_retry"
id_prefix = "shop-"

[outbox.source]
table = "local_message"
columns = {{ aggregate_id = "order_no", sequence = "id" }}
property_columns = {{ tag = "tag", keys = "msg_keys" }}
header_columns = {{ tenant = "tenant" }}
pending = {{ status = 0 }}
sent = {{ status = 1 }}

[destination.main]
type = "rocketmq"
name_servers = ["{name_server}"]
topic = [{{ name = "{name}", queues = 3 }}]
"""
# Their Java hashes are positive, negative and Integer.MIN_VALUE, and one key has a surrogate pair.
KEYS = ["1", "2", "3", "42", "order-1", "order-2", "order-3", "polygenelubricants", "订单-7", "😀"]
EVENTS = range(300)


def key(event: int) -> str:
    return KEYS[event % len(KEYS)]


def message(event: int) -> dict[str, str]:
    """Returns what a listener must receive, in the order of the table's columns."""
    return {
        "tag": "shipped" if event % 3 else "paid",
        "keys": f"event-{event} 其他",
        "tenant": f"租户 {event}",
        "body": json.dumps({"id": event, "account": 1, "amount": 100}),
    }


@pytest.mark.parametrize("server", ["ROCKETMQ", "ROCKETMQ4"])
def test_listeners_receive_what_sync_send_orderly_would_send(server: str, tmp_path: Path) -> None:
    name, name_server = f"spring_{uuid4().hex[:12]}", variable(f"{server}_NAMESRV")
    settings = {
        "spring.profiles.active": "rocketmq-plain",
        "rocketmq.name-server": name_server,
        "rocketmq.producer.group": name,
        "rocketmq.producer.send-message-timeout": "60000",
        "rocketmq.log.root": str(tmp_path),
        "orders.topic": name,
    }
    with ExitStack() as cleanup:
        database = Database("mysql", name)
        cleanup.callback(database.drop)
        rows = (repr((event, key(event), *message(event).values(), 0)) for event in EVENTS)
        database.execute(TABLE, f"INSERT INTO local_message VALUES {', '.join(rows)}")
        config = CONFIG.format(name=name, name_server=name_server, database=plain_url(database.url))
        (tmp_path / "consign.toml").write_text(config)
        for command in (["migrate"], ["topology", "apply"]):
            subprocess.check_call(
                [variable("BINARY"), *command], cwd=tmp_path, env={}, timeout=DEADLINE_SECONDS
            )
        service = cleanup.enter_context(running("rocketmq", "mysql", tmp_path, settings))

        service.processes.start([variable("BINARY"), "run"], tmp_path, {})

        def first_deliveries() -> dict[int, dict[str, str]]:
            return {json.loads(each["body"])["id"]: each for each in service.check("orderly")}

        until = service.processes.until
        paid = {event for event in EVENTS if message(event)["tag"] == "paid"}
        until("the concurrent listener", lambda: {each["id"] for each in service.check("concurrent")}, paid)
        until("the orderly listener", lambda: set(first_deliveries()), set(EVENTS))
        queues = {each: "/".join(service.check("send-orderly", topic=name, key=each)) for each in KEYS}
        received = first_deliveries()
        assert received == {event: message(event) | {"queue": queues[key(event)]} for event in EVENTS}
        # The sort is stable, so it keeps the order of each key's deliveries.
        assert sorted(received, key=key) == sorted(EVENTS, key=key)
