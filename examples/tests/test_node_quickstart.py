"""Runs the quick start of the Node guide as it is printed."""

import os
import re
import shutil
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest

from end_to_end import kill_group, run_end_to_end_test
from projects import ROOT, plain_url
from servers import Database, Processes, reserved_port, variable
from shop_node import NODE

FILE = re.compile(r"^<!-- file: \S+/(\S+) -->\n```ts\n(.*?)^```$", re.MULTILINE | re.DOTALL)


@pytest.mark.servers
@pytest.mark.parametrize("installs", [False, pytest.param(True, marks=pytest.mark.full)])
def test_node_quick_start_bills_the_sale(database: Database, installs: bool, tmp_path: Path) -> None:
    """Without the step that installs, the commands use the modules of the shop."""
    folder, programs = tmp_path / "sales", tmp_path / "bin"
    folder.mkdir()
    programs.mkdir()
    (programs / "consign").symlink_to(variable("BINARY"))
    if installs:
        built = shutil.ignore_patterns("node_modules", "dist", "*.tgz")
        shutil.copytree(ROOT / "clients/node", tmp_path / "consign/clients/node", ignore=built)
    else:
        NODE.project.prepare()
        for name in ("node_modules", "package.json"):
            (folder / name).symlink_to(NODE.project.folder / name)
    environment = {name: value for name, value in os.environ.items() if not name.startswith("CONSIGN_")}
    environment["PATH"] = f"{programs}{os.pathsep}{os.environ['PATH']}"

    with ExitStack() as cleanup:
        port = cleanup.enter_context(reserved_port())
        guide = (ROOT / "docs/guides/node.md").read_text().split("\n## ")[1]
        guide = guide.replace("postgres://app:secret@localhost/sales", plain_url(database.url))
        steps = re.findall(r"^```sh\n(.*?)^```$", guide, re.MULTILINE | re.DOTALL)
        for name, code in FILE.findall(guide):
            (folder / name).write_text(code)
        script = "".join(steps if installs else steps[1:])
        shell = subprocess.Popen(["sh", "-ec", script], cwd=folder, env=environment, start_new_session=True)
        cleanup.callback(kill_group, shell)

        assert shell.wait(timeout=600) == 0
        unsent = "SELECT status FROM consign.outbox_event WHERE status <> 'SENT'"
        Processes().until("the invoice", lambda: database.rows("SELECT * FROM invoice"), [(1, 100)])
        Processes().until("the end of the push", lambda: database.rows(unsent), [])

        kill_group(shell)
        environment["DATABASE_URL"] = plain_url(database.url)
        run_end_to_end_test("node", folder, environment, port, database)
