"""Follows the quick start of the Go guide, with only another database and port."""

import os
import re
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest

from end_to_end import run_end_to_end_test
from projects import ENVIRONMENT, ROOT, UNOPTIMIZED, WORK, plain_url
from servers import Database, Processes, reserved_port, variable
from variants_go import PACKAGE


@pytest.mark.servers
def test_go_quick_start_bills_the_sale(database: Database, tmp_path: Path) -> None:
    PACKAGE.prepare()
    (tmp_path / "consign").symlink_to(WORK)
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/consign").symlink_to(variable("BINARY"))
    folder, processes = tmp_path / "sales", Processes()
    folder.mkdir()
    variables = {
        **ENVIRONMENT,
        "CONSIGN__DASHBOARD__LISTEN": "127.0.0.1:0",
        # Shares the cache of the other builds. The lint of the examples runs `go vet`.
        "GOFLAGS": f"{ENVIRONMENT['GOFLAGS']} '{UNOPTIMIZED}' -vet=off",
        "PATH": f"{tmp_path / 'bin'}{os.pathsep}{os.environ['PATH']}",
    }

    def run(command: str) -> str:
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("CONSIGN_")}
        return subprocess.check_output(command, shell=True, cwd=folder, env=inherited | variables, text=True)

    with ExitStack() as cleanup:
        port = cleanup.enter_context(reserved_port())
        cleanup.callback(processes.kill_all)
        guide = (ROOT / "docs/guides/go.md").read_text().replace(":8000", f":{port}")
        steps = guide.split("\n## Quick start\n")[1].split("\n## ")[0]
        (program,) = re.findall(r"^```go\n(.*?)^```$", steps, re.MULTILINE | re.DOTALL)
        *commands, show = "".join(
            re.findall(r"^```sh\n(.*?)^```$", steps, re.MULTILINE | re.DOTALL)
        ).splitlines()

        (folder / "main.go").write_text(program)
        for command in commands:
            if command.startswith("export DATABASE_URL="):
                variables["DATABASE_URL"] = plain_url(database.url)
            elif command.endswith("&"):
                processes.start(["sh", "-c", f"exec {command.removesuffix('&')}"], folder, variables)
            else:
                run(command)

        processes.until("the invoice", lambda: run(show), "100\n")
        unsent = "SELECT status FROM consign.outbox_event WHERE status <> 'SENT'"
        processes.until("the end of the push", lambda: database.rows(unsent), [])

        processes.kill_all()
        run_end_to_end_test("go", folder, variables, port, database)
