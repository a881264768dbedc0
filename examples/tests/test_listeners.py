"""Runs the recipes for several listeners of one event: on consign's own table, and on a poller's table."""

import json
import os
import re
import subprocess
import sys
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import pytest

from projects import ROOT, sqlalchemy_url
from servers import Database, Processes, reserved_port, variable
from shop_python import PYTHON

EXAMPLES = ROOT / "examples/python"
PUSH_GUIDE = "guides/own-consumers.md"
POLLER_GUIDE = "guides/replace-your-poller.md"
# Three payments for each of two orders, as (order, amount).
PAYMENTS = [(order, amount) for order in (41, 42) for amount in (1, 2, 3)]
LISTENER_TABLE = "CREATE TABLE {} (order_id INT, amount INT, arrival SERIAL)"


def find_command(page: str, pattern: str) -> str:
    [command] = re.findall(rf"^ *(consign {pattern}.*)$", (ROOT / "docs" / page).read_text(), re.MULTILINE)
    return str(command)


@dataclass
class Recipe:
    module: str
    guide: str
    tables: list[str]
    insert: str
    pending: str


OWN_TABLE = Recipe(
    "fan_out",
    PUSH_GUIDE,
    tables=[],
    insert="""INSERT INTO consign.outbox_event (event_id, event_type, aggregate_id, payload)
              VALUES (gen_random_uuid(), 'OrderPaid', '{}', '{}')""",
    pending="SELECT DISTINCT event_type FROM consign.outbox_event WHERE status <> 'SENT'",
)
SOURCE_TABLE = Recipe(
    "listeners",
    POLLER_GUIDE,
    tables=[
        """CREATE TABLE outbox (id BIGSERIAL PRIMARY KEY, type TEXT, aggregate_id TEXT, body TEXT,
               created_at TIMESTAMPTZ DEFAULT now(), processed_at TIMESTAMPTZ)"""
    ],
    insert="INSERT INTO outbox (type, aggregate_id, body) VALUES ('OrderPaid', '{}', '{}')",
    pending="SELECT DISTINCT type FROM outbox WHERE processed_at IS NULL",
)


@pytest.mark.parametrize(
    ("page", "example"),
    [
        ("operations/changes.md", "fan_out.py"),
        (POLLER_GUIDE, "listeners.py"),
        ("guides/replace-your-poller.zh-CN.md", "listeners.py"),
    ],
)
def test_page_quotes_the_listeners_example(page: str, example: str) -> None:
    _, rest = (ROOT / "docs" / page).read_text().split(f"examples/python/{example} -->\n```python\n")

    assert rest.split("```")[0] in (EXAMPLES / example).read_text()


@pytest.mark.servers
@pytest.mark.parametrize(
    ("recipe", "flags", "is_ordered"),
    [
        pytest.param(OWN_TABLE, "--ordered no", False, id="own"),
        pytest.param(OWN_TABLE, "", True, id="own-ordered"),
        pytest.param(SOURCE_TABLE, "--ordered no", False, id="source"),
        pytest.param(SOURCE_TABLE, "", True, id="source-ordered"),
    ],
)
def test_a_failing_listener_holds_back_only_its_own_events(
    recipe: Recipe, flags: str, is_ordered: bool, database: Database, tmp_path: Path
) -> None:
    PYTHON.project.prepare()
    # The first listener fails until its table exists.
    database.execute(*recipe.tables, LISTENER_TABLE.format("shipment"))
    (tmp_path / "consign").symlink_to(variable("BINARY"))
    variables = {
        "DATABASE_URL": sqlalchemy_url(database.url),
        "CONSIGN__DASHBOARD__LISTEN": "127.0.0.1:0",
        "PATH": f"{tmp_path}{os.pathsep}{os.environ['PATH']}",
    }

    def shell(script: str) -> str:
        return subprocess.check_output(["sh", "-ec", script], cwd=tmp_path, env=variables, text=True)

    def applied(table: str) -> object:
        position = "arrival" if is_ordered else "amount"
        return database.rows(f"SELECT order_id, amount FROM {table} ORDER BY order_id, {position}")

    processes = Processes()
    with ExitStack() as cleanup:
        port = cleanup.enter_context(reserved_port())
        cleanup.callback(processes.kill_all)
        init = find_command(recipe.guide, "init .* --push-to").replace("8000", str(port))
        assert ("holds back the later events" in shell(f"{init} {flags}; consign migrate")) == is_ordered
        for order, amount in PAYMENTS:
            database.execute(recipe.insert.format(order, json.dumps({"orderId": order, "amount": amount})))

        serve = ["uvicorn", f"--app-dir={EXAMPLES}", f"{recipe.module}:app", f"--port={port}"]
        processes.start([sys.executable, "-m", *serve], tmp_path, variables)
        processes.start([variable("BINARY"), "run"], tmp_path, variables)

        processes.until("the shipments", lambda: database.rows(recipe.pending), [("OrderPaid.invoice",)])
        assert applied("shipment") == PAYMENTS
        preview = find_command(PUSH_GUIDE, "skip .* --error")
        processes.until("the guide's error", lambda: bool(re.search("selected [1-9]", shell(preview))))

        database.execute(LISTENER_TABLE.format("invoice"))
        processes.until("the invoices", lambda: database.rows(recipe.pending), [])
        assert f"replayed {len(PAYMENTS)}" in shell("consign replay --type OrderPaid --since 1h")
        processes.until("the replay", lambda: database.rows(recipe.pending), [])

        assert applied("invoice") == PAYMENTS
        assert applied("shipment") == PAYMENTS
