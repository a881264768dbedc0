"""Builds and starts examples/spring, a Spring Boot service with JPA, MyBatis and its own listeners."""

import json
import os
import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from http.client import HTTPConnection
from pathlib import Path
from typing import Any
from urllib.parse import urlencode
from uuid import uuid4

from projects import JVM, MAVEN, Project
from selection import IS_FULL
from servers import DEADLINE_SECONDS, Database, Link, Processes, reserved_port, variable
from service import new_secret
from variants_java import PACKAGE, jdbc_url

PROFILES = ["boot2", "boot4", "rocketmq"] if IS_FULL else []
PROJECT = Project(
    "examples/spring",
    build=[[*MAVEN, "compile"], *([*MAVEN, "compile", f"-P{profile}"] for profile in PROFILES)],
    package=PACKAGE,
)
TABLES = [
    "CREATE TABLE account (id BIGINT PRIMARY KEY, points BIGINT NOT NULL CHECK (points >= 0))",
    "CREATE TABLE award (id BIGINT PRIMARY KEY)",
    "INSERT INTO account VALUES (1, 0)",
    "CREATE TABLE parcel (id BIGINT PRIMARY KEY, scans INT NOT NULL)",
    "INSERT INTO parcel VALUES (1, 0)",
]
# The tests cut the recipes' longest delay to 3 seconds, so the delays are 1, 2, 3, 3, 3, 3 and 3 seconds.
RETRIES_SECONDS = 18


@dataclass(frozen=True)
class SpringService:
    variant: str
    database: Database
    link: Link
    processes: Processes
    port: int
    secret: str
    log: Path

    def post(self, path: str, body: bytes, headers: Mapping[str, str]) -> tuple[int, bytes]:
        with closing(HTTPConnection("127.0.0.1", self.port, timeout=DEADLINE_SECONDS)) as connection:
            connection.request("POST", path, body, headers)
            response = connection.getresponse()
            return response.status, response.read()

    def check(self, name: str, /, **parameters: object) -> Any:
        """Calls an endpoint of src/checks."""
        status, body = self.post(f"/checks/{name}?{urlencode(parameters)}", b"", {})
        assert status == 200, body
        return json.loads(body)

    def is_listening(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def logged(self, *words: str) -> list[str]:
        return [line for line in self.log.read_text().splitlines() if all(word in line for word in words)]


@contextmanager
def new_database(kind: str) -> Iterator[Database]:
    schema = subprocess.check_output([variable("BINARY"), "migrate", "--print", "--dialect", kind], text=True)
    database = Database(kind, f"spring_{uuid4().hex[:12]}")
    try:
        database.execute(*(statement for statement in schema.split(";\n") if "CREATE" in statement), *TABLES)
        yield database
    finally:
        database.drop()


@contextmanager
def running(variant: str, kind: str, folder: Path, settings: Mapping[str, str]) -> Iterator[SpringService]:
    """Starts a build of the service on a new database, with these Spring properties."""
    PROJECT.prepare()
    with ExitStack() as cleanup:
        database = cleanup.enter_context(new_database(kind))
        port = database.url.port or (3306 if database.is_mysql else 5432)
        link = cleanup.enter_context(closing(Link(str(database.url.host), port)))
        port = cleanup.enter_context(reserved_port())
        service = SpringService(variant, database, link, Processes(), port, new_secret(), folder / "log")
        cleanup.callback(service.processes.kill_all)

        build = PROJECT.folder / "target" / variant
        classpath = os.pathsep.join([str(build / "classes"), (build / "classpath").read_text()])
        properties = {"server.port": str(port), "logging.file.name": str(service.log), **settings}
        options = [f"-D{name}={value}" for name, value in properties.items()]
        url = jdbc_url(database.url.set(host="127.0.0.1", port=link.port))
        command = ["java", *JVM, *options, "-cp", classpath, "shop.Application"]
        service.processes.start(command, folder, {"DATABASE_URL": url, "SECRET": service.secret})
        service.processes.until("the service's port", service.is_listening)
        service.processes.until("the service", lambda: bool(service.logged("Started Application")))
        yield service


def order(number: int, account: int = 1) -> bytes:
    return json.dumps({"id": number, "account": account, "amount": number}).encode()


def check_listener(
    service: SpringService,
    publish: Callable[[str | None, bytes], None],
    take_dead_letters: Callable[[], list[bytes]],
) -> None:
    """Sends a listener duplicates, a message during an outage, and a message that always fails.

    `publish` takes the event id and the body. Most messages have no id, like those of RabbitTemplate.
    """
    until, rows = service.processes.until, service.database.rows

    def until_points(points: int) -> None:
        until("the points", lambda: rows("SELECT points FROM account"), [(points,)])

    for _ in range(6):
        publish(None, order(1))
    until_points(1)

    timeouts = service.check("pool", timeoutMs=250)
    service.link.cut()
    publish(None, order(10))
    until("an attempt in the outage", lambda: service.check("pool", timeoutMs=250) > timeouts)
    service.link.restore()
    service.check("pool", timeoutMs=30_000)
    until_points(11)

    poison, published = order(100, account=2), time.monotonic()
    publish(None, poison)
    until("the dead letter", take_dead_letters, [poison])
    assert time.monotonic() - published >= RETRIES_SECONDS
    publish("event-200", order(200))
    until_points(211)

    assert take_dead_letters() == []
    assert rows("SELECT id FROM award WHERE id < 1000 ORDER BY id") == [(1,), (10,), (200,)]
    originals = "FROM consumed_operation WHERE comparison_version IS NULL"
    markers = f"SELECT consumer_name, business_key {originals} AND business_key LIKE 'order:%'"
    assert sorted(rows(markers)) == [("points", f"order:{number}:paid") for number in (10, 1, 200)]
    assert rows(f"SELECT business_key {originals} AND event_id = 'event-200'") == [("order:200:paid",)]
