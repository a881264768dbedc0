"""Follows the steps at the start of the Python guide."""

import re
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from projects import ROOT, sqlalchemy_url
from servers import DRIVERS, Broker, Database, Processes, reserved_port, variable
from service import new_secret
from shop_python import PYTHON
from shops import EXAMPLES

FILES = [file for file in (EXAMPLES / "python/quickstart").iterdir() if file.is_file()]


def test_quickstart_has_at_most_six_steps_30_lines_of_python_and_15_of_toml() -> None:
    guide = (ROOT / "docs/guides/python.md").read_text()

    def lines(suffix: str) -> list[str]:
        return [line for file in FILES if file.suffix == suffix for line in file.read_text().splitlines()]

    assert 0 < len(re.findall(r"^\*\*\d+\. ", guide, re.MULTILINE)) <= 6
    assert len(lines(".py")) <= 30
    assert len(lines(".toml")) <= 15
    assert max(map(len, lines(".toml"))) <= 110
    for file in FILES:
        assert f"<!-- file: {file.relative_to(ROOT)} -->" in guide


@pytest.mark.servers
@pytest.mark.parametrize("database", DRIVERS, indirect=True)
def test_each_sale_gets_one_invoice(database: Database, broker: Broker, tmp_path: Path) -> None:
    PYTHON.project.prepare()
    name, processes, secret = str(database.url.database), Processes(), new_secret()
    variables = {
        "DATABASE_URL": sqlalchemy_url(database.url),
        "AMQP_URL": broker.url,
        "WEBHOOK_SECRET": secret,
    }

    def run(*command: str) -> str:
        return subprocess.check_output(command, cwd=tmp_path, env=variables, text=True)

    with ExitStack() as cleanup:
        port = cleanup.enter_context(reserved_port())
        cleanup.callback(broker.delete, f"{name}-events", [name, f"{name}-dead"])
        cleanup.callback(processes.kill_all)
        # Only the port and the names on the broker change, so that test runs can share a machine.
        for file in FILES:
            text = file.read_text().replace(":8000/", f":{port}/")
            (tmp_path / file.name).write_text(re.sub(r'(?<=")(billing|sales)(?=[-"])', name, text))
        (tmp_path / "webhook.key").touch(mode=0o600)
        (tmp_path / "webhook.key").write_text(secret)

        processes.start([variable("BINARY"), "run"], tmp_path, variables)
        processes.until("consign to start", lambda: broker.counts(name), (1, 0))
        assert "1 passed" in run(sys.executable, "-m", "pytest")
        processes.start([sys.executable, "-m", "uvicorn", "sales:app", f"--port={port}"], tmp_path, variables)
        run(sys.executable, "-c", "import sales; sales.sell(id=1, amount=100)")

        statuses = "SELECT status FROM outbox_event"
        processes.until("the event and its push", lambda: database.rows(statuses), [("SENT",)] * 2)
        assert database.rows("SELECT * FROM invoice") == [(1, 100)]
