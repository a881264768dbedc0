"""Starts a language's conformance program, and talks to it. README.md describes the protocol."""

import base64
import json
import os
import select
from contextlib import closing
from datetime import UTC, datetime, timedelta
from http.client import HTTPConnection
from typing import Any
from uuid import uuid4

from standardwebhooks.webhooks import Webhook

from projects import Variant
from servers import DEADLINE_SECONDS, Database, Link, Processes

# The event type needs percent-encoding in HTTP.
TYPE = "Order paid+é"
ENCODED_TYPE = "Order%20paid%2B%C3%A9"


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
        linked = self.database.url.set(host="127.0.0.1", port=self.link.port)
        command, url = self.variant.launch(self.variant, linked)
        variables = {"NAME": self.name, "DATABASE_URL": url, "SCHEMA": self.schema, "SECRET": self.secret}
        self.process = self.processes.start(command, self.variant.program.folder, variables, piped=True)
        self.ports: dict[str, int] = self._read()
        assert self.ask("register", type=TYPE, key="order:{id}:paid", fingerprint=["amount"], bind={}) == {}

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
