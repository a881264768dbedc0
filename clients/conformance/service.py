"""Starts a language's conformance program, and talks to it. README.md describes the protocol."""

import base64
import json
import os
import select
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from datetime import UTC, datetime, timedelta
from http.client import HTTPConnection, HTTPMessage
from typing import Any
from uuid import uuid4

from sqlalchemy import URL

from projects import Variant
from servers import DEADLINE_SECONDS, Database, Link, Processes
from signatures import sign_push

# The event type needs percent-encoding in HTTP.
TYPE = "Order paid+é"
ENCODED_TYPE = "Order%20paid%2B%C3%A9"
# The served endpoints also have this type, whose key is the event's id.
TYPE_BY_ID = "Noted"
KEY = "order:{id}:paid"
# The numbers of an order's effects and markers.
NOTHING, ONCE = (0, 0), (1, 1)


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
        self.url = database.url

    def start(self, **variables: str) -> None:
        linked = self.url.set(host="127.0.0.1", port=self.link.port)
        command, url = self.variant.launch(self.variant, linked)
        variables |= {"NAME": self.name, "DATABASE_URL": url, "SCHEMA": self.schema, "SECRET": self.secret}
        self.process = self.processes.start(command, self.variant.program.folder, variables, piped=True)
        self.ports: dict[str, int] = self._read()
        self.register(TYPE)
        self.register(TYPE_BY_ID, key="{event_id}", fingerprint=None)

    def create(self, **options: object) -> None:
        """Replaces the inbox with one that has these options, and the handler for TYPE."""
        assert self.ask("create", name=self.name, schema=self.schema, secret=self.secret, **options) == {}
        self.register(TYPE)
        self.warnings()

    def create_impatient(self, **options: object) -> None:
        self.create(retry_delay_ms=1, retry_delay_max_ms=1, **options)

    def register(self, event_type: str, **options: object) -> None:
        defaults = {"key": KEY, "fingerprint": ["amount"], "bind": {}}
        assert self.ask("register", type=event_type, **{**defaults, **options}) == {}

    def warnings(self, *words: str) -> list[str]:
        """Returns the warnings since the last call that contain all the words."""
        return [text for text in self.ask("warnings")["warnings"] if all(word in text for word in words)]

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

    def attempt(self, payload: object, message_id: str = "", event_type: str = TYPE) -> str:
        """Calls `handle`, and waits as long as the result asks, so that the next failure counts."""
        result = self.result(payload, message_id, event_type)
        time.sleep(((result["retry_after_ms"] or 0) + 2) / 1000)
        return "{action} {outcome}".format_map(result)

    def sign(
        self,
        body: bytes,
        secret: str = "",
        age: timedelta = timedelta(),
        forwarded: str | None = None,
        event_type: str = ENCODED_TYPE,
    ) -> dict[str, str]:
        """Returns the headers of a pushed message. `forwarded` is the JSON of its event's headers."""
        key, sent = str(uuid4()), datetime.now(UTC) - age
        headers = {
            "Content-Type": "application/json",
            "Consign-Event-Type": event_type,
            "Idempotency-Key": key,
        }
        if forwarded is not None:
            headers["Consign-Headers"] = forwarded
        return sign_push(secret or self.secret, key, body.decode(), headers, sent)

    def push(
        self, adapter: str, payload: object, headers: dict[str, str] | None = None, method: str = "POST"
    ) -> tuple[int, str]:
        return self.request(adapter, payload, headers, method)[:2]

    def request(
        self, adapter: str, payload: object, headers: dict[str, str] | None = None, method: str = "POST"
    ) -> tuple[int, str, HTTPMessage]:
        body = encode(payload)
        with closing(
            HTTPConnection("127.0.0.1", self.ports[adapter], timeout=DEADLINE_SECONDS)
        ) as connection:
            connection.request(method, f"/{adapter}", body, self.sign(body) if headers is None else headers)
            response = connection.getresponse()
            return response.status, response.read().decode(), response.headers

    def reconnect(self) -> None:
        """Closes the program's connections to the database."""
        self.link.cut()
        self.link.restore()

    @contextmanager
    def outage(self) -> Iterator[None]:
        """Refuses the program's connections. Java's pool would otherwise keep trying for 30 seconds."""

        def set_impatient(is_impatient: bool) -> None:
            if self.variant.language == "java":
                assert self.ask("pool", impatient=is_impatient) == {}

        set_impatient(True)
        self.link.cut()
        try:
            yield
        finally:
            self.link.restore()
            set_impatient(False)
            self.until_healthy()

    def until_healthy(self) -> None:
        """Waits until the pool has only working connections, which it may hand out in turn."""
        self.until("a working pool", lambda: all(self.handle(Order()) == "ack applied" for _ in range(4)))

    def markers(self, key: str) -> list[tuple[Any, ...]]:
        """Leaves out the copies of markers."""
        columns = "consumer_name, event_id, fingerprint"
        condition = f"business_key = '{key}' AND comparison_version IS NULL"
        return self.database.rows(f"SELECT {columns} FROM {self.prefix}consumed_operation WHERE {condition}")

    def stored(self, order: "Order") -> tuple[int, int]:
        """Returns the order's numbers of effects and of markers."""
        effects = self.database.rows(f"SELECT 1 FROM effect WHERE order_id = '{order['id']}'")
        return len(effects), len(self.markers(order.key))

    def notes(self, order: "Order") -> list[str]:
        return [
            row[0] for row in self.database.rows(f"SELECT content FROM note WHERE order_id = '{order['id']}'")
        ]

    def insert_provisional_marker(self, key: str, suffix: str = "") -> None:
        """Writes the marker that a failed attempt leaves if its handler committed."""
        table = f"{self.prefix}consumed_operation (consumer_name, business_key, fingerprint)"
        self.database.execute(
            f"INSERT INTO {table} VALUES ('{self.name}{suffix}', '{key}', 'partial:{'a' * 56}')"
        )


@contextmanager
def running(variant: Variant, database: Database, url: URL | None = None) -> Iterator[Service]:
    """`url` leads to the database with another account, or through a pooler."""
    url = url or database.url
    server = (str(url.host), url.port or (3306 if database.is_mysql else 5432))
    with closing(Link(*server)) as link, ExitStack() as cleanup:
        service = Service(variant, database, link, Processes())
        service.url = url
        cleanup.callback(service.processes.kill_all)
        service.start()
        yield service


class Order(dict[str, Any]):
    """A payload with a new business key. Its handler inserts an effect, and then runs the statements."""

    def __init__(self, *statements: str, **fields: object) -> None:
        order_id = uuid4().hex
        self.key = f"order:{order_id}:paid"
        effect = f"INSERT INTO effect (order_id) VALUES ('{order_id}')"
        super().__init__({"id": order_id, "amount": 100, "sql": [effect, *statements], **fields})
