"""The Spring Boot starter on Kafka. The step `clients` tests it on RabbitMQ."""

import json
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from uuid import uuid4

import pytest
from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.admin import AdminClient
from sqlalchemy import make_url

import starter
from servers import DEADLINE_SECONDS, Database, variable
from variants_java import WORKERS
from workers import Site

pytestmark = pytest.mark.servers


@pytest.fixture(
    params=[WORKERS[0], pytest.param(WORKERS[1], marks=pytest.mark.full)], ids=lambda it: it.library
)
def site(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Site]:
    request.param.project.prepare()
    database = Database("mysql", f"starter_{uuid4().hex[:12]}")
    try:
        with closing(Site(request.param, database, tmp_path)) as site:
            site.create_tables()
            yield site
    finally:
        database.drop()


def connection_properties(kind: str) -> dict[str, object]:
    if kind == "plain":
        return {"spring.kafka.bootstrap-servers": variable("KAFKA_URL").removeprefix("kafka://")}

    url, authority = make_url(variable("KAFKA_TLS_URL")), Path(variable("KAFKA_TLS_CA"))
    module = "org.apache.kafka.common.security.plain.PlainLoginModule"
    tls = {
        "spring.kafka.bootstrap-servers": f"{url.host}:{url.port}",
        "spring.kafka.security.protocol": "SASL_SSL",
        "spring.kafka.properties.sasl.mechanism": "PLAIN",
        "spring.kafka.properties.sasl.jaas.config": (
            f'{module} required username="{url.username}" password="{url.password}";'
        ),
    }
    if kind == "bundle":
        bundle = {"spring.ssl.bundle.pem.own.truststore.certificate": authority.as_uri()}
        return {**tls, **bundle, "spring.kafka.ssl.bundle": "own"}
    store = {"trust-store-location": authority.as_uri(), "trust-store-type": "PEM"}
    return {**tls, "spring.kafka.ssl": store}


@pytest.mark.parametrize("kind", ["plain", "bundle", "store"])
def test_events_reach_the_topic_of_the_producers_cluster(site: Site, kind: str) -> None:
    topic, servers = str(site.url.database), variable("KAFKA_URL").removeprefix("kafka://")
    own = {"consign.kafka": {"topic": topic, "partitions": 1, "replicas": 1}, "consign.create": True}
    for number in range(3):
        site.emit("OrderPaid", "order", number=number)
    admin = AdminClient({"bootstrap.servers": servers})

    starter.start(site, {**own, **connection_properties(kind)}, libraries=["kafka"])
    site.until_all_sent()

    with closing(Consumer({"bootstrap.servers": servers, "group.id": topic})) as reader:
        reader.assign([TopicPartition(topic, 0, 0)])
        records = reader.consume(3, timeout=DEADLINE_SECONDS)
    admin.delete_topics([topic])[topic].result()
    assert [json.loads(record.value() or b"")["number"] for record in records] == [0, 1, 2]


def test_login_that_consign_cannot_make_is_refused(site: Site) -> None:
    kerberos = {"spring.kafka.security.protocol": "SASL_PLAINTEXT", "consign.kafka.topic": "shop"}

    application = starter.start(site, {**connection_properties("plain"), **kerberos}, libraries=["kafka"])

    assert "neither PLAIN nor SCRAM: set the property consign.broker-url" in starter.refusal(application)
