"""Runs the examples of the worker's guide."""

import json
import os
import re
import subprocess
import sys
import threading
from collections.abc import Iterator
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any
from uuid import UUID

import pytest

from projects import ROOT
from servers import DEADLINE_SECONDS, Database, variable
from shop_node import NODE
from shop_python import PYTHON
from shops import Language

UNTIL_IDLE = ["--until-idle", "--timeout", f"{DEADLINE_SECONDS}s"]
PAYMENT_DUE = """INSERT INTO consign.outbox_event (event_id, event_type, payload)
    VALUES ('second-payment', 'PaymentDue', '{"id": 2, "amount": 250}')"""


class Provider(HTTPServer):
    """Records the idempotency key and the body of each request. The id 410 gets that status."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), ProviderHandler)
        self.url = f"http://127.0.0.1:{self.server_port}/"
        self.requests: list[tuple[str, Any]] = []


class ProviderHandler(BaseHTTPRequestHandler):
    server: Provider

    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.requests.append((self.headers["Idempotency-Key"], body))
        self.send_response(HTTPStatus.GONE if body["id"] == HTTPStatus.GONE else HTTPStatus.NO_CONTENT)
        self.end_headers()


@pytest.fixture
def provider() -> Iterator[Provider]:
    with Provider() as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


def prepare(language: Language, database: Database, folder: Path) -> dict[str, str]:
    """Returns the variables with which a worker finds the database and the binary."""
    language.project.prepare()
    (folder / "consign").symlink_to(variable("BINARY"))
    return {
        "DATABASE_URL": language.database_url(database.url),
        "PATH": f"{folder}{os.pathsep}{os.environ['PATH']}",
    }


@pytest.mark.servers
@pytest.mark.parametrize(
    ("language", "command"),
    [(PYTHON, [sys.executable, "invoice_worker.py"]), (NODE, ["node", "dist/invoice-worker.js"])],
    ids=["python", "node"],
)
def test_worker_writes_the_invoice_and_charges_the_payment(
    language: Language, command: list[str], database: Database, provider: Provider, tmp_path: Path
) -> None:
    guide = (ROOT / "docs/guides/worker.md").read_text()
    (sql,) = re.findall(r"^```sql\n(.*?)^```$", guide, re.MULTILINE | re.DOTALL)
    variables = prepare(language, database, tmp_path) | {"PAYMENTS_URL": provider.url}
    until_idle = [*command, *UNTIL_IDLE]

    language.project.run(until_idle, **variables)
    database.execute(*sql.split(";")[:-1], PAYMENT_DUE)
    language.project.run(until_idle, **variables)

    assert database.rows("SELECT * FROM invoice") == [(1, 100)]
    assert database.rows("SELECT * FROM payment WHERE sale_id = 2") == [(2, 250)]
    (key,) = (key for key, sale in provider.requests if sale == {"id": 2, "amount": 250})
    assert UUID(key).version == 8


@pytest.mark.servers
def test_worker_records_the_result_of_each_webhook(
    database: Database, provider: Provider, tmp_path: Path
) -> None:
    variables = prepare(PYTHON, database, tmp_path) | {"WEBHOOK_URL": provider.url}
    worker = [sys.executable, "webhook_worker.py"]
    PYTHON.project.run([*worker, "migrate"], **variables)
    database.execute(
        "CREATE TABLE webhook_call AS SELECT id, 'DUE' AS status FROM unnest(ARRAY[1, 410]) AS id",
        "INSERT INTO consign.outbox_event (event_id, event_type, payload) "
        "SELECT id, 'WebhookDue', json_build_object('id', id) FROM webhook_call",
    )

    done = subprocess.run([*worker, *UNTIL_IDLE], cwd=PYTHON.project.folder, env=os.environ | variables)

    assert done.returncode == 3  # an event has become a dead letter
    assert database.rows("SELECT * FROM webhook_call ORDER BY id") == [(1, "DONE"), (410, "FAILED")]
    assert len(provider.requests) == 2
