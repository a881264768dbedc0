"""The Kafka and RocketMQ recipes of docs/guides/java.md. The step `clients` tests the one for RabbitMQ."""

import subprocess
from contextlib import ExitStack
from pathlib import Path
from uuid import uuid4

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from projects import plain_url
from servers import DEADLINE_SECONDS, variable
from spring_service import PROJECT, check_listener, running

ROCKETMQ_CONFIG = """
store.url = "${{DATABASE_URL}}"
route = [{{ event_type = "*", destination = "main", key = "{name}" }}]

[destination.main]
type = "rocketmq"
url = "{url}"
name_servers = ["{name_server}"]
topic = [{{ name = "{name}" }}]
group = [{{ name = "{name}", topic = "{name}" }}, {{ name = "{name}-reader", topic = "{name}" }}]
"""


def test_spring_service_builds() -> None:
    PROJECT.check()


@pytest.mark.servers
@pytest.mark.parametrize(
    "variant",
    ["boot3", pytest.param("boot2", marks=pytest.mark.full), pytest.param("boot4", marks=pytest.mark.full)],
)
def test_kafka_listener_survives_an_outage_and_dead_letters_a_poison_message(
    variant: str, tmp_path: Path
) -> None:
    name, servers = f"spring_{uuid4().hex[:12]}", variable("KAFKA_URL").removeprefix("kafka://")
    topics = [name, f"{name}-dead"]
    settings = {
        "spring.profiles.active": "kafka",
        "spring.kafka.bootstrap-servers": servers,
        "orders.topic": name,
        "orders.group": name,
        "orders.max-interval-ms": "3000",
    }
    admin, producer = AdminClient({"bootstrap.servers": servers}), Producer({"bootstrap.servers": servers})
    reader = Consumer({"bootstrap.servers": servers, "group.id": f"{name}-reader"})

    def publish(event_id: str | None, body: bytes) -> None:
        producer.produce(name, body, headers={"ce_id": event_id} if event_id else {})
        assert producer.flush(DEADLINE_SECONDS) == 0

    def take_dead_letters() -> list[bytes]:
        return [record.value() or b"" for record in reader.consume(10, timeout=0.5) if not record.error()]

    with ExitStack() as cleanup:
        for created in admin.create_topics([NewTopic(topic, 1) for topic in topics]).values():
            created.result(DEADLINE_SECONDS)
        cleanup.callback(
            lambda: [each.result(DEADLINE_SECONDS) for each in admin.delete_topics(topics).values()]
        )
        cleanup.callback(reader.close)
        service = cleanup.enter_context(running(variant, "mysql", tmp_path, settings))
        reader.assign([TopicPartition(topics[1], 0, 0)])

        check_listener(service, publish, take_dead_letters)


@pytest.mark.servers
@pytest.mark.full
def test_rocketmq_listener_survives_an_outage_and_dead_letters_a_poison_message(tmp_path: Path) -> None:
    name, name_server = f"spring_{uuid4().hex[:12]}", variable("ROCKETMQ_NAMESRV")
    config = ROCKETMQ_CONFIG.format(name=name, url=variable("ROCKETMQ_URL"), name_server=name_server)
    (tmp_path / "consign.toml").write_text(config)
    settings = {
        "spring.profiles.active": "rocketmq",
        "rocketmq.name-server": name_server,
        "rocketmq.log.root": str(tmp_path),
        "orders.topic": name,
        "orders.group": name,
    }
    # The topic must exist before the listener starts.
    subprocess.run(
        [variable("BINARY"), "topology", "apply"],
        cwd=tmp_path,
        env={"DATABASE_URL": variable("MYSQL_URL")},
        check=True,
    )

    with running("rocketmq", "mysql", tmp_path, settings) as service:
        database_url = plain_url(service.database.url)
        service.processes.start([variable("BINARY"), "run"], tmp_path, {"DATABASE_URL": database_url})
        assert service.check("retries", count=3) == 9

        def publish(event_id: str | None, body: bytes) -> None:
            service.database.execute(
                "INSERT INTO outbox_event (event_id, event_type, payload) "
                f"VALUES ('{event_id or uuid4()}', 'OrderPaid', '{body.decode()}')"
            )

        check_listener(service, publish, lambda: [text.encode() for text in service.check("dead")])
