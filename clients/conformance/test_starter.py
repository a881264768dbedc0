"""What only the Spring Boot starter has. test_worker.py and test_tasks.py also run on it."""

import json
import os
import re
import signal
import stat
import subprocess
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest
from sqlalchemy import make_url

import starter
from projects import ROOT
from servers import Broker, Link, reserved_port, variable
from starter import actuator_properties, rabbitmq_properties, read_actuator, refusal, until_started
from variants_java import jdbc_url
from workers import Site, children, command_line

pytestmark = [pytest.mark.servers, pytest.mark.only_worker(language="java")]

on_mysql = pytest.mark.also_in_ci(library="boot4", database="mysql")
on_postgres = pytest.mark.also_in_ci(library="boot4", database="postgres")
only_postgres = pytest.mark.only_worker(database="postgres")
UNTIL_IDLE = ("--until-idle", "--timeout", "120s")
SALES = "Annotated$Ledger Annotated$Sales"


@dataclass
class Exchange:
    broker: Broker
    name: str

    @property
    def queue(self) -> str:
        return f"{self.name}.orders"

    @property
    def properties(self) -> dict[str, object]:
        return {
            **rabbitmq_properties(self.broker.url),
            "consign.create": True,
            "consign.rabbitmq.exchange": self.name,
            f"consign.rabbitmq.queues.{self.queue}": "OrderPaid,OrderShipped",
        }

    def take_numbers(self) -> list[int]:
        return [json.loads(body)["number"] for body in self.broker.take(self.queue)]


@pytest.fixture
def exchange() -> Iterator[Exchange]:
    exchange = Exchange(Broker(), f"starter-{uuid4().hex[:12]}")
    yield exchange
    exchange.broker.delete(exchange.name, [exchange.queue, f"{exchange.queue}-dead"])
    exchange.broker.connection.close()


def read_marker_count(site: Site) -> int:
    return len(site.database.rows(f"SELECT 1 FROM {site.prefix}consumed_operation"))


@on_mysql
def test_three_properties_publish_in_order_and_a_dead_relay_starts_again(
    empty_site: Site, exchange: Exchange
) -> None:
    site = empty_site
    application = starter.start(site, exchange.properties)
    until_started(site, application)

    for number in range(20):
        site.emit("OrderPaid", "order", number=number)
    site.until_all_sent()
    assert (exchange.take_numbers(), read_marker_count(site)) == (list(range(20)), 0)

    first = application.child()
    os.kill(first, signal.SIGKILL)
    site.until("the restart", lambda: application.output.count(": running") == 2)
    assert application.child() != first

    application.process.terminate()
    assert application.wait() == 0
    (restart,) = (line for line in application.output.splitlines() if "starts again" in line)
    assert "ERROR" in restart and "consign.relay" in restart
    assert "relay drained" in application.output


@on_postgres
def test_handler_beside_a_broker_needs_the_list_of_published_types(site: Site, exchange: Exchange) -> None:
    handlers: dict[str, object] = {"Job": {}}
    handled, _ = site.emit("Job", "order"), site.emit("OrderPaid", "order", number=1)

    assert "consign.events is required" in refusal(
        starter.start(site, exchange.properties, handlers=handlers)
    )
    starter.start(site, {**exchange.properties, "consign.events": "Order*"}, handlers=handlers)

    site.until_all_sent()
    assert (site.effects(), exchange.take_numbers()) == ([handled], [1])


@on_postgres
def test_outbox_of_another_exchange_is_refused(site: Site, exchange: Exchange) -> None:
    assert starter.start(site, exchange.properties, *UNTIL_IDLE).wait() == 0
    event = site.emit("OrderPaid", number=1)
    other = {**rabbitmq_properties(exchange.broker.url), "consign.rabbitmq.exchange": "amq.topic"}

    error = refusal(starter.start(site, other))

    assert exchange.name in error and "consign.take-over=true" in error
    assert site.events() == {event: "NEW"}


@only_postgres
def test_application_may_add_handlers_and_types_to_its_own_outbox(site: Site, exchange: Exchange) -> None:
    assert starter.start(site, exchange.properties, *UNTIL_IDLE).wait() == 0
    job = site.emit()
    properties = {**exchange.properties, "consign.events": "OrderPaid"}

    assert starter.start(site, properties, *UNTIL_IDLE, handlers={"Job": {}}).wait() == 0

    assert site.effects() == [job]


@on_postgres
@only_postgres
def test_outage_of_the_broker_fails_neither_the_start_nor_the_health(site: Site, exchange: Exchange) -> None:
    url = make_url(exchange.broker.url)
    site.emit("OrderPaid", number=1)

    with closing(Link(str(url.host), url.port or 5672)) as link, reserved_port() as port:
        link.cut()
        properties = {**exchange.properties, **actuator_properties(port), "spring.rabbitmq.port": link.port}
        application = starter.start(site, properties, beans="HealthPort", libraries=["actuator", "rabbitmq"])
        until_started(site, application)
        site.until("the error", lambda: "lastError" in read_actuator(port)["details"])
        health = read_actuator(port)
        assert (health["application"], health["consign"]) == ("UP", "RESTARTING")

        link.restore()
        site.until_all_sent()
        link.cut()
        site.emit("OrderPaid", number=2)
        site.until("the relay's warning", lambda: " WARN " in application.output)
        health = read_actuator(port)
        assert (health["application"], health["consign"]) == ("UP", "UP")
        assert "outbox" in read_actuator(port, "consign")["status"]

        link.restore()
        site.until_all_sent()
    assert set(exchange.take_numbers()) == {1, 2}


@only_postgres
def test_health_shows_that_every_slot_is_past_its_timeout(site: Site) -> None:
    site.emit(**site.held)
    with reserved_port() as port:
        properties = {**actuator_properties(port), "consign.concurrency": 1, "consign.timeout": "1s"}
        starter.start(site, properties, handlers={"Job": {}}, beans="HealthPort", libraries=["actuator"])
        site.until_started(1)

        site.until("the stuck handler", lambda: read_actuator(port)["consign"], "STUCK")
        assert read_actuator(port)["application"] == "UP"
        site.release()
        site.until("the free slot", lambda: read_actuator(port)["consign"], "UP")


@on_mysql
def test_annotated_methods_join_the_transaction_of_their_marker(site: Site) -> None:
    for event_type in ("Sold", "TextDue"):
        for _ in range(2):
            site.emit(event_type, event_type, name="good", amount=1, sql=None, give_up_sql=None)
        site.emit(event_type, event_type, name="bad", amount=-1)

    application = starter.start(site, {}, beans=f"{SALES} Annotated$Rehearsal")

    site.until("the ends", lambda: sorted(site.events().values()), ["DEAD"] * 2 + ["SENT"] * 4)
    until_started(site, application)
    site.until("the rehearsal", lambda: "t stored" in site.effects())
    assert sorted(site.effects()) == [
        "bad ArithmeticException",
        "bad IllegalArgumentException",
        "bad called",
        "good billed 1",
        "good called",
        "good finished",
        "good stored",
        "t called in transaction",
        "t finished",
        "t stored",
    ]
    assert "rehearsed APPLIED\nrehearsed DUPLICATE\n" in application.output


@only_postgres
@pytest.mark.parametrize(
    ("bean", "advice"),
    [
        ("TaskInTransaction", "remove @Transactional"),
        ("HandlerInOwnTransaction", "remove the propagation"),
        ("AsyncHandler", "remove @Async"),
        ("GenericPayload", "declare a subclass"),
    ],
)
def test_method_that_could_lose_or_repeat_its_work_is_refused(site: Site, bean: str, advice: str) -> None:
    error = refusal(starter.start(site, {}, beans=f"Annotated${bean}"), 3)

    assert f"{bean}.run: " in error and advice in error


@on_postgres
@only_postgres
def test_test_gets_the_handlers_exception_and_waits_for_no_other_service(
    site: Site, exchange: Exchange
) -> None:
    config = site.folder / "own.toml"
    config.write_text(
        "[[consumer]]\n"
        f'name = "points"\nsource = "main"\nqueue = "{exchange.queue}"\nexternal = true\n'
        'applied = { database = "points" }\n[database.points]\nurl = "${POINTS_URL}"\n'
    )
    properties = {
        **exchange.properties,
        "consign.events": "OrderPaid",
        "consign.config-file": config.as_uri(),
        "POINTS_URL": jdbc_url(site.url.set(database="absent")),
    }
    arguments = ("--consign.enabled=true", *UNTIL_IDLE)
    site.emit("OrderPaid", number=1)
    job = site.emit()

    assert starter.start(site, properties, *arguments, handlers={"Job": {}}).wait() == 0
    assert (site.effects(), exchange.take_numbers()) == ([job], [1])

    site.emit(fail=1)
    failed = starter.start(site, properties, *arguments, handlers={"Job": {}})
    assert "error: conformance.Worker$ProviderError" in refusal(failed, 3)


@only_postgres
def test_missing_tables_name_the_property_and_a_migration_that_flyway_runs_first(empty_site: Site) -> None:
    site = empty_site
    handlers: dict[str, Any] = {"Job": {}}

    error = refusal(starter.start(site, {}, handlers=handlers), 1)

    assert "consign.create=true" in error and "consign migrate --print --dialect" in error
    command = ("migrate", "--print", "--dialect", "postgres", "--schema", "consign")
    printing = starter.start(site, {}, *command, handlers=handlers)
    assert printing.wait() == 0
    (site.folder / "migrations").mkdir()
    (site.folder / "migrations/V2__consign.sql").write_text(printing.stdout.read_text())
    flyway = {
        "spring.flyway.locations": f"filesystem:{site.folder / 'migrations'}",
        "spring.flyway.baseline-on-migrate": True,
    }
    until_started(site, starter.start(site, flyway, handlers=handlers, libraries=["flyway"]))
    job = site.emit()
    site.until("the effect", site.effects, [job])


@only_postgres
def test_events_of_emit_wait_until_the_old_table_is_empty(site: Site, exchange: Exchange) -> None:
    """Follows "Move from your own table" in the Java guide."""
    config = ROOT / "examples/spring-shop/own-table.toml"
    site.database.execute(
        f"CREATE TABLE {site.prefix}message (id BIGSERIAL PRIMARY KEY, type TEXT NOT NULL, order_id TEXT, "
        "body TEXT NOT NULL, processed BOOLEAN NOT NULL DEFAULT false)",
        f"INSERT INTO {site.prefix}message (type, order_id, body) "
        "SELECT 'OrderPaid', '1', json_build_object('number', n) FROM generate_series(0, 9) n",
    )
    emitted = [site.emit("OrderPaid", "1", number=number) for number in range(10, 20)]
    holding = {**exchange.properties, "consign.config-file": config.as_uri()}

    assert starter.start(site, holding, *UNTIL_IDLE).wait() == 0
    assert (exchange.take_numbers(), site.events()) == (list(range(10)), dict.fromkeys(emitted, "NEW"))
    status = starter.start(site, holding, "status")
    assert status.wait() == 0 and re.search(r"\nmessages +0 +- +0\n", status.stdout.read_text())

    assert starter.start(site, exchange.properties, *UNTIL_IDLE).wait() == 0
    assert exchange.take_numbers() == list(range(10, 20))


@on_postgres
@only_postgres
def test_starter_stays_off_on_h2_and_needs_no_binary(empty_site: Site) -> None:
    empty_site.binary.unlink()
    properties = {"spring.datasource.url": "jdbc:h2:mem:test", "consign.rabbitmq.exchange": "shop"}

    application = starter.start(empty_site, properties, libraries=["h2"])

    assert "consign stays off, because the DataSource is H2" in refusal(application, 0)


@only_postgres
def test_service_with_only_listeners_gets_its_marker_table_and_no_relay(empty_site: Site) -> None:
    application = starter.start(empty_site, {"consign.create": True})

    assert "no event has a receiver" in refusal(application, 0)
    assert read_marker_count(empty_site) == 0


@on_postgres
def test_last_failure_of_a_listener_is_stored_without_its_message(site: Site) -> None:
    def read_failures() -> list[str]:
        select = f"SELECT facts FROM {site.prefix}consign_process WHERE subject LIKE 'failure %'"
        return [facts for (facts,) in site.database.rows(select)]

    starter.start(site, {"consign.consumer": "points"}, beans="Annotated$FailingListener")

    site.until("the second failure", lambda: "IllegalStateException" in "".join(read_failures()))
    (stored,) = read_failures()
    facts = json.loads(stored.removeprefix("failure "))
    reason = r"the listener failed at \S+Z \(IllegalStateException at Annotated.java:\d+\)"
    assert re.fullmatch(reason, facts.pop("reason"))
    assert (facts, read_marker_count(site)) == ({"inbox": "points", "key": "sale:1", "event_id": "e-1"}, 0)


@on_postgres
@only_postgres
def test_binary_is_unpacked_from_its_artifact(site: Site) -> None:
    """A script stands for the binary, whose debug build would take long to compress."""
    script, licences = site.folder / "script", site.folder / "licences"
    script.write_text(f'#!/bin/sh\necho "$0" > {site.folder}/ran\nexec {variable("BINARY")} "$@"\n')
    licences.touch()
    platform = f"linux-{os.uname().machine.replace('aarch64', 'aarch_64')}"
    subprocess.run([ROOT / "packaging/wrap-jar.sh", platform, script, licences, site.folder], check=True)
    site.binary.unlink()
    job = site.emit()

    jars = [str(jar) for jar in site.folder.glob("*.jar")]
    assert starter.start(site, {}, *UNTIL_IDLE, handlers={"Job": {}}, jars=jars).wait() == 0

    binary = Path((site.folder / "ran").read_text().strip())
    assert (site.effects(), binary.parents[2]) == ([job], site.temporary)
    assert stat.S_IMODE(binary.parents[1].stat().st_mode) == 0o700


@only_postgres
def test_missing_or_old_binary_is_named(site: Site) -> None:
    handlers: dict[str, Any] = {"Job": {}}
    site.binary.unlink()
    assert "consign-outbox-cli with the classifier linux-" in refusal(
        starter.start(site, {}, handlers=handlers), 1
    )

    old = starter.start(site, {"consign.binary": "false"}, handlers=handlers)
    assert "too old" in refusal(old, 1)


@only_postgres
def test_url_of_a_wrapping_driver_is_taken_from_its_connection(site: Site) -> None:
    job = site.emit()
    login = f"user={site.url.username}&password={site.url.password or ''}"
    properties = {
        "spring.datasource.url": f"jdbc:tc:postgresql:17:///test?{login}",
        "spring.datasource.username": "ignored",
        "spring.datasource.driver-class-name": "conformance.WrappingDriver",
    }
    url = jdbc_url(site.url).split("?")[0]

    assert starter.start(site, properties, *UNTIL_IDLE, handlers={"Job": {}}, CONTAINER_URL=url).wait() == 0

    assert site.effects() == [job]


def tls_properties(site: Site, kind: str) -> dict[str, object]:
    if kind == "bundle":
        certificate = Path(variable("TLS_CA")).as_uri()
        return {
            "spring.rabbitmq.ssl.bundle": "own",
            "spring.ssl.bundle.pem.own.truststore.certificate": certificate,
        }

    store = site.folder / "trusted.p12"
    keytool = ["keytool", "-importcert", "-noprompt", "-storepass", "changeit", "-keystore", str(store)]
    subprocess.run([*keytool, "-file", variable("TLS_CA")], check=True)
    settings = {"enabled": True, "trust-store": store.as_uri(), "trust-store-password": "changeit"}
    return {f"spring.rabbitmq.ssl.{name}": value for name, value in settings.items()}


@on_postgres
@only_postgres
@pytest.mark.parametrize("kind", ["bundle", pytest.param("store", marks=pytest.mark.full)])
def test_tls_settings_and_passwords_are_carried_over_and_stay_private(
    site: Site, exchange: Exchange, kind: str
) -> None:
    """The authority is private, and the database's settings are in the pool instead of the URL."""
    broker, user, marker = make_url(variable("RABBITMQ4_TLS_URL")), f"user_{uuid4().hex[:12]}", uuid4().hex
    password = f"{marker} +@/?#%&é"
    site.database.execute(f"CREATE USER {user} SUPERUSER PASSWORD '{password}'")
    database = make_url(variable("POSTGRES_TLS_URL"))
    properties = {
        **exchange.properties,
        **rabbitmq_properties(broker.render_as_string(hide_password=False)),
        **tls_properties(site, kind),
        "spring.datasource.url": f"jdbc:postgresql://{database.host}:{database.port}/{site.url.database}",
        "spring.datasource.username": user,
        "spring.datasource.password": password,
        "spring.datasource.hikari.data-source-properties.sslmode": "verify-full",
        "spring.datasource.hikari.data-source-properties.sslrootcert": variable("POSTGRES_TLS_CA"),
    }
    site.emit("OrderPaid", number=1)

    try:
        application = starter.start(site, properties, libraries=["rabbitmq"] if kind == "bundle" else [])
        site.until_all_sent()

        environment = Path(f"/proc/{application.child()}/environ").read_text()
        assert "BROKER_URL=amqps://" in environment and "sslmode=verify-full" in environment
        (config,) = site.temporary.glob("*/consign.toml")
        assert {stat.S_IMODE(path.stat().st_mode) & 0o077 for path in config.parent.iterdir()} == {0}
        visible = [
            *map(command_line, children(application.process.pid)),
            config.read_text(),
            application.output,
        ]
        assert [text for text in visible if marker in text] == []
    finally:
        site.database.execute(f"DROP USER {user}")
    assert exchange.take_numbers() == [1]


@only_postgres
@pytest.mark.parametrize(
    ("properties", "advice"),
    [
        ({"spring.rabbitmq.addresses": "127.0.0.1:1,127.0.0.1:2"}, "set the property consign.broker-url"),
        ({"spring.rabbitmq.ssl": {"enabled": True, "verify-hostname": False}}, "consign.broker-url"),
        ({"spring.datasource.hikari.data-source-properties.sslpassword": "x"}, "consign.database-url"),
        ({"consign.retention-days": 1}, "consign.retention-days is 1, but"),
        ({"consign.kafka.topic": "shop"}, "keep one"),
    ],
    ids=["cluster", "unverified", "key", "range", "two-brokers"],
)
def test_what_cannot_be_carried_over_names_the_property_to_set(
    site: Site, properties: dict[str, object], advice: str
) -> None:
    usual = {**rabbitmq_properties(variable("RABBITMQ4_URL")), "consign.rabbitmq.exchange": "shop"}

    application = starter.start(site, {**usual, **properties}, libraries=["rabbitmq"])

    assert advice in refusal(application)
