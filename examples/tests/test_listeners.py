"""Runs the recipe for a poller that calls listeners, from docs/guides/replace-your-poller.md."""

import os
import re
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from projects import ROOT, sqlalchemy_url
from servers import Database, Processes, reserved_port, variable
from shop_python import PYTHON

EXAMPLE = ROOT / "examples/python/listeners.py"
GUIDE = (ROOT / "docs/guides/replace-your-poller.md").read_text()
SECTION = GUIDE.split("\n## A poller that calls listeners\n")[1].split("\n## ")[0]
BLOCKS = dict(re.findall(r"^```(\w+)\n(.*?)^```$", SECTION, re.MULTILINE | re.DOTALL))


def test_guide_quotes_the_listeners_example() -> None:
    assert BLOCKS["python"] in EXAMPLE.read_text()


@pytest.mark.servers
def test_a_retry_runs_only_the_listeners_that_have_not_committed(database: Database, tmp_path: Path) -> None:
    PYTHON.project.prepare()
    # The second listener fails until its table exists.
    database.execute(
        "CREATE TABLE outbox (id BIGSERIAL PRIMARY KEY, type TEXT, body TEXT, processed_at TIMESTAMPTZ)",
        """INSERT INTO outbox (type, body, processed_at)
           VALUES ('OrderPaid', '{"orderId": 41}', now()), ('OrderPaid', '{"orderId": 42}', NULL)""",
        "CREATE TABLE invoice (order_id INT)",
    )
    (tmp_path / "consign").symlink_to(variable("BINARY"))
    variables = {
        "DATABASE_URL": sqlalchemy_url(database.url),
        "CONSIGN__DASHBOARD__LISTEN": "127.0.0.1:0",
        "PATH": f"{tmp_path}{os.pathsep}{os.environ['PATH']}",
    }
    processes = Processes()
    with ExitStack() as cleanup:
        port = cleanup.enter_context(reserved_port())
        cleanup.callback(processes.kill_all)
        script = BLOCKS["sh"].replace("8000", str(port))
        assert processes.wait_for_exit(processes.start(["sh", "-ec", script], tmp_path, variables)) == 0
        serve = [sys.executable, "-m", "flask", f"--app={EXAMPLE}", "run", f"--port={port}"]
        processes.start(serve, tmp_path, variables)
        processes.start([variable("BINARY"), "run"], tmp_path, variables)

        failed = "SELECT 1 FROM consign_retry_outbox WHERE last_error LIKE '%status 500%'"
        pending = "SELECT id FROM outbox WHERE processed_at IS NULL"
        processes.until("the failed push", lambda: database.rows(failed), [(1,)])
        assert database.rows("SELECT * FROM invoice") == [(42,)]
        assert database.rows(pending) == [(2,)]

        database.execute("CREATE TABLE shipment (order_id INT)")

        processes.until("the row's mark", lambda: database.rows(pending), [])
        assert database.rows("SELECT * FROM invoice") == [(42,)]
        assert database.rows("SELECT * FROM shipment") == [(42,)]
