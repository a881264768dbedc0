"""Runs the quick start of the Python guide as it is printed, and on MySQL without the schema."""

import os
import re
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from end_to_end import kill_group, run_end_to_end_test
from projects import ROOT, sqlalchemy_url
from servers import Database, Processes, reserved_port, variable
from shop_python import PYTHON

# The sections "Quick start" and "Test a handler".
GUIDE = "".join((ROOT / "docs/guides/python.md").read_text().split("\n## ")[1:3])
FILES = re.findall(r"^<!-- file: \S+/(\S+) -->\n```python\n(.*?)^```$", GUIDE, re.MULTILINE | re.DOTALL)
INSTALL, *STEPS = re.findall(r"^```sh\n(.*?)^```$", GUIDE, re.MULTILINE | re.DOTALL)


@pytest.mark.servers
@pytest.mark.parametrize(
    ("database", "installs"),
    [("postgres", False), ("mysql", False), pytest.param("postgres", True, marks=pytest.mark.full)],
    indirect=["database"],
)
def test_each_sale_gets_one_invoice(database: Database, installs: bool, tmp_path: Path) -> None:
    """Without the step that installs, the commands use the suite's virtual environment."""
    PYTHON.project.prepare()
    folder, programs = tmp_path / "sales", tmp_path / "bin"
    folder.mkdir()
    programs.mkdir()
    (tmp_path / "consign").symlink_to(ROOT)
    (programs / "consign").symlink_to(variable("BINARY"))
    for name, code in FILES:
        (folder / name).write_text(code.replace(', schema="consign"', "") if database.is_mysql else code)
    environment = {name: value for name, value in os.environ.items() if not name.startswith("CONSIGN_")}
    environment["PATH"] = os.pathsep.join(
        [str(programs), str(Path(sys.executable).parent), os.environ["PATH"]]
    )

    with ExitStack() as cleanup:
        port = cleanup.enter_context(reserved_port())
        script = "".join([INSTALL, *STEPS] if installs else STEPS)
        script = script.replace(
            "postgresql+psycopg://app:secret@localhost/sales", sqlalchemy_url(database.url)
        )
        shell = subprocess.Popen(["sh", "-ec", script], cwd=folder, env=environment, start_new_session=True)
        cleanup.callback(kill_group, shell)

        assert shell.wait(timeout=600) == 0
        outbox = "outbox_event" if database.is_mysql else "consign.outbox_event"
        unsent = f"SELECT status FROM {outbox} WHERE status <> 'SENT'"
        Processes().until("the invoice", lambda: database.rows("SELECT * FROM invoice"), [(1, 100)])
        Processes().until("the end of the push", lambda: database.rows(unsent), [])

        kill_group(shell)
        environment["DATABASE_URL"] = sqlalchemy_url(database.url)
        if installs:
            environment["PATH"] = f"{folder / '.venv/bin'}{os.pathsep}{environment['PATH']}"
        run_end_to_end_test("python", folder, environment, port, database)
