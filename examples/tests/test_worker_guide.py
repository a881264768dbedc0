"""Runs the example of the worker's guide in both languages."""

import os
import re
import sys
from pathlib import Path

import pytest

from projects import ROOT
from servers import DEADLINE_SECONDS, Database, variable
from shop_node import NODE
from shop_python import PYTHON
from shops import Language


@pytest.mark.servers
@pytest.mark.parametrize(
    ("language", "command"),
    [(PYTHON, [sys.executable, "invoice_worker.py"]), (NODE, ["node", "dist/invoice-worker.js"])],
    ids=["python", "node"],
)
def test_worker_writes_the_invoice(
    language: Language, command: list[str], database: Database, tmp_path: Path
) -> None:
    guide = (ROOT / "docs/guides/worker.md").read_text()
    (sql,) = re.findall(r"^```sql\n(.*?)^```$", guide, re.MULTILINE | re.DOTALL)
    (tmp_path / "consign").symlink_to(variable("BINARY"))
    variables = {
        "DATABASE_URL": language.database_url(database.url),
        "PATH": f"{tmp_path}{os.pathsep}{os.environ['PATH']}",
    }
    until_idle = [*command, "--until-idle", "--timeout", f"{DEADLINE_SECONDS}s"]
    language.project.prepare()

    language.project.run(until_idle, **variables)
    database.execute(*sql.split(";")[:-1])
    language.project.run(until_idle, **variables)

    assert database.rows("SELECT * FROM invoice") == [(1, 100)]
