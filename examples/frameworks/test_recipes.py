"""Replaces the poller of a running consumer, with the guide's steps and the recipe for its framework."""

import json
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import asdict, dataclass, field
from pathlib import Path
from uuid import UUID, uuid4

import pytest
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from consumers import CONSUMERS, Consumer
from guide import apply_recipe, read_recipes
from projects import plain_url
from servers import DEADLINE_SECONDS, Broker, Database, Processes, variable

pytestmark = pytest.mark.servers

TABLE = "CREATE TABLE outbox (id uuid PRIMARY KEY, type text, body jsonb, processed_at timestamptz)"


@dataclass(frozen=True)
class Event:
    type: str
    handler: str
    order: int
    customer: str
    id: UUID = field(default_factory=uuid4)

    def insert(self, processed_at: str) -> str:
        body = json.dumps({"orderId": self.order, "customer": self.customer})
        return f"INSERT INTO outbox VALUES ('{self.id}', '{self.type}', '{body}', {processed_at})"


SENT = Event("OrderPaid", "paid", 41, "Ann")
PENDING = [Event("OrderPaid", "paid", 42, 'Zoë "Z"'), Event("OrderShipped", "shipped", 43, "李雷")]


class Deployment:
    """A database, and a running consumer with its queue or topic. All have the same name."""

    def __init__(self, consumer: Consumer, folder: Path, cleanup: ExitStack) -> None:
        self.name = f"framework_{uuid4().hex[:12]}"
        self.folder = folder
        self.database = Database("postgres", self.name)
        cleanup.callback(self.database.drop)
        self.processes = Processes()
        self._handled = folder / "handled.txt"
        self._handled.touch()
        start = self._start_on_kafka if consumer.reads == "topic" else self._start_on_rabbitmq
        self.broker_url = start(consumer, cleanup)
        self._variables = {"DATABASE_URL": plain_url(self.database.url), "AMQP_URL": self.broker_url}

    def _start_on_rabbitmq(self, consumer: Consumer, cleanup: ExitStack) -> str:
        broker = Broker()
        cleanup.callback(broker.connection.close)
        cleanup.callback(broker.delete, self.name, [self.name])
        self._start(consumer, cleanup, AMQP_URL=broker.url, QUEUE=self.name)
        self.processes.until("the consumer to declare its queue", lambda: broker.counts(self.name), (1, 0))
        return broker.url

    def _start_on_kafka(self, consumer: Consumer, cleanup: ExitStack) -> str:
        url = variable("KAFKA_URL")
        servers = url.removeprefix("kafka://")
        admin = AdminClient({"bootstrap.servers": servers})
        admin.create_topics([NewTopic(self.name, 1)])[self.name].result(DEADLINE_SECONDS)
        cleanup.callback(lambda: admin.delete_topics([self.name])[self.name].result(DEADLINE_SECONDS))
        self._start(consumer, cleanup, KAFKA_SERVERS=servers, TOPIC=self.name)
        # The broker learns of a topic after the controller has created it.
        self.processes.until(
            "the topic", lambda: self.name in admin.list_topics(timeout=DEADLINE_SECONDS).topics
        )
        return url

    def _start(self, consumer: Consumer, cleanup: ExitStack, **variables: str) -> None:
        consumer.project.prepare()
        # Registered last, because a running consumer would declare its deleted queue again.
        cleanup.callback(self.processes.kill_all)
        variables["HANDLED_FILE"] = str(self._handled)
        self.processes.start(consumer.command, consumer.project.folder, variables)

    def consign(self, *arguments: str) -> None:
        command = [variable("BINARY"), *arguments]
        process = self.processes.start(command, self.folder, self._variables, service=False)
        assert process.wait(DEADLINE_SECONDS) == 0, f"`consign {arguments[0]}` failed"

    def start_consign(self) -> None:
        self.processes.start([variable("BINARY"), "run"], self.folder, self._variables)

    def handled(self) -> set[str]:
        return set(self._handled.read_text(encoding="utf-8").splitlines())


@pytest.fixture
def deployment(consumer: Consumer, tmp_path: Path) -> Iterator[Deployment]:
    with ExitStack() as cleanup:
        yield Deployment(consumer, tmp_path, cleanup)


@pytest.mark.parametrize("consumer", CONSUMERS, ids=lambda consumer: consumer.name)
def test_unchanged_consumer_handles_the_pending_events(consumer: Consumer, deployment: Deployment) -> None:
    deployment.database.execute(TABLE, SENT.insert("now()"), *(event.insert("NULL") for event in PENDING))

    destination = ["--broker", deployment.broker_url, f"--{consumer.reads}", deployment.name]
    deployment.consign("init", *destination, "--ordered=no", "--yes")
    config = deployment.folder / "consign.toml"
    config.write_text(apply_recipe(config.read_text(), read_recipes()[consumer.recipe]))
    deployment.consign("preview")
    deployment.consign("migrate")
    deployment.start_consign()

    pending = "SELECT id FROM outbox WHERE processed_at IS NULL"
    deployment.processes.until("the sent markers", lambda: deployment.database.rows(pending), [])
    expected = {consumer.line.format_map(asdict(event)) for event in PENDING}
    deployment.processes.until("the handlers", deployment.handled, expected)
