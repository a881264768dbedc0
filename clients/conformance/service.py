"""Starts a language's conformance program, and talks to it. README.md describes the protocol."""

import base64
import json
import os
import select
import sys
from contextlib import closing
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from http.client import HTTPConnection
from typing import Any
from uuid import uuid4

from standardwebhooks.webhooks import Webhook

from projects import JVM, PROGRAMS, jdbc_url, plain_url, sqlalchemy_url
from servers import DEADLINE_SECONDS, Database, Link, Processes

# The event type needs percent-encoding in HTTP.
TYPE = "Order paid+é"
ENCODED_TYPE = "Order%20paid%2B%C3%A9"


@dataclass(frozen=True)
class Variant:
    """A library for transactions, and the HTTP adapters that its program serves, each under its own path."""

    language: str
    library: str
    adapters: tuple[str, ...]
    databases: tuple[str, ...] = ("postgres", "mysql")


VARIANTS = [
    Variant("python", "sqlalchemy", ("wsgi", "asgi")),
    Variant("python", "asyncio", ("asgi",)),
    Variant("python", "django", ("view",)),
    Variant("node", "pg", ("express", "fetch"), ("postgres",)),
    Variant("node", "mysql2", ("express", "fetch"), ("mysql",)),
    Variant("node", "prisma", ("express", "fetch")),
    Variant("java", "jdbc", ("servlet",)),
    Variant("java", "spring", ("mvc",)),
    Variant("go", "sql", ("handler",)),
    Variant("go", "pgx", ("handler",), ("postgres",)),
]


def new_secret() -> str:
    return f"whsec_{base64.b64encode(os.urandom(32)).decode()}"


def encode(payload: object) -> bytes:
    return payload if isinstance(payload, bytes) else json.dumps(payload).encode()


class Service:
    def __init__(self, variant: Variant, database: Database, link: Link, processes: Processes) -> None:
        self.variant, self.database, self.link, self.processes = variant, database, link, processes
        self.until = processes.until
        self.name = f"{variant.language}-{variant.library}"
        # One database has consign's tables in a schema of their own, so that both settings are tested.
        self.schema = "" if database.is_mysql else "consign"
        self.prefix = self.schema and f"{self.schema}."
        self.secret = new_secret()

    def start(self) -> None:
        project = PROGRAMS[self.variant.language]
        command, url = self._command()
        variables = {"NAME": self.name, "DATABASE_URL": url, "SCHEMA": self.schema, "SECRET": self.secret}
        command.append(self.variant.library)
        self.process = self.processes.start(command, project.folder, variables, piped=True)
        self.ports: dict[str, int] = self._read()
        assert self.ask("register", type=TYPE, key="order:{id}:paid", fingerprint=["amount"], bind={}) == {}

    def _command(self) -> tuple[list[str], str]:
        url = self.database.url.set(host="127.0.0.1", port=self.link.port)
        is_mysql, library = self.database.is_mysql, self.variant.library
        match self.variant.language:
            case "python":
                return [sys.executable, "program.py"], sqlalchemy_url(url)
            case "node":
                # Prisma's MySQL driver waits only a second for a connection, too short on a busy machine.
                patient = (
                    "?connectTimeout=60000&acquireTimeout=90000" if is_mysql and library == "prisma" else ""
                )
                return ["node", "dist/program.js"], plain_url(url) + patient
            case "java":
                # The variant on plain JDBC runs without Spring's classes, to show that they are optional.
                jars = (PROGRAMS["java"].folder / "target/dependency").iterdir()
                needed = (str(jar) for jar in jars if library == "spring" or "spring" not in jar.name)
                classpath = os.pathsep.join(["target/classes", *needed])
                return ["java", *JVM, "-cp", classpath, "conformance.Program"], jdbc_url(url)
            case _:
                dsn = f"{url.username}:{url.password or ''}@tcp({url.host}:{url.port})/{url.database}"
                return ["./conformance"], dsn if is_mysql else f"{plain_url(url)}?sslmode=disable"

    def _read(self) -> Any:
        assert self.process.stdout
        assert select.select([self.process.stdout], [], [], DEADLINE_SECONDS)[0], (
            "the program does not answer"
        )
        line = self.process.stdout.readline()
        assert line, "the program has exited"
        return json.loads(line)

    def ask(self, command: str, **arguments: object) -> Any:
        assert self.process.stdin
        self.process.stdin.write(encode({"command": command, **arguments}) + b"\n")
        self.process.stdin.flush()
        return self._read()

    def result(self, payload: object, message_id: str | None = "", event_type: str | None = TYPE) -> Any:
        """Calls `handle`, by default with a new message id."""
        message_id = str(uuid4()) if message_id == "" else message_id
        return self.ask(
            "handle", id=message_id, type=event_type, body=base64.b64encode(encode(payload)).decode()
        )

    def handle(self, payload: object, message_id: str | None = "", event_type: str | None = TYPE) -> str:
        """Returns the action and the outcome, such as "ack applied"."""
        return "{action} {outcome}".format_map(self.result(payload, message_id, event_type))

    def sign(self, body: bytes, secret: str = "", age: timedelta = timedelta()) -> dict[str, str]:
        """Returns the headers of a pushed message, signed by the official library."""
        key, sent = str(uuid4()), datetime.now(UTC) - age
        return {
            "Content-Type": "application/json",
            "Consign-Event-Type": ENCODED_TYPE,
            "Idempotency-Key": key,
            "webhook-id": key,
            "webhook-timestamp": str(int(sent.timestamp())),
            "webhook-signature": Webhook(secret or self.secret).sign(key, sent, body),
        }

    def push(
        self, adapter: str, payload: object, headers: dict[str, str] | None = None, method: str = "POST"
    ) -> tuple[int, str]:
        body = encode(payload)
        with closing(
            HTTPConnection("127.0.0.1", self.ports[adapter], timeout=DEADLINE_SECONDS)
        ) as connection:
            connection.request(method, f"/{adapter}", body, self.sign(body) if headers is None else headers)
            response = connection.getresponse()
            return response.status, response.read().decode()

    def reconnect(self) -> None:
        """Closes the program's connections to the database."""
        self.link.cut()
        self.link.restore()

    def until_healthy(self) -> None:
        """Waits until the pool has only working connections, which it may hand out in turn."""
        self.until("a working pool", lambda: all(self.handle(Order()) == "ack applied" for _ in range(4)))

    def markers(self, key: str) -> list[tuple[Any, ...]]:
        columns = "consumer_name, event_id, fingerprint"
        return self.database.rows(
            f"SELECT {columns} FROM {self.prefix}consumed_operation WHERE business_key = '{key}'"
        )

    def stored(self, order: "Order") -> tuple[int, int]:
        """Returns the order's numbers of effects and of markers."""
        effects = self.database.rows(f"SELECT 1 FROM effect WHERE order_id = '{order['id']}'")
        return len(effects), len(self.markers(order.key))


class Order(dict[str, Any]):
    """A payload with a new business key. Its handler inserts an effect, and then runs the statements."""

    def __init__(self, *statements: str, **fields: object) -> None:
        order_id = uuid4().hex
        self.key = f"order:{order_id}:paid"
        effect = f"INSERT INTO effect (order_id) VALUES ('{order_id}')"
        super().__init__({"id": order_id, "amount": 100, "sql": [effect, *statements], **fields})
