"""Runs a guide's section "Test end to end", which continues its quick start."""

import os
import re
import signal
import socket
import subprocess
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from projects import ROOT
from servers import Database, Processes


def run_end_to_end_test(
    guide: str, folder: Path, variables: Mapping[str, str], port: int, database: Database
) -> None:
    """The caller has billed the quick start's sale, and has killed its consumer and consign."""
    page = (ROOT / f"docs/guides/{guide}.md").read_text().replace("8000", str(port))
    section = page.split("\n## Test end to end\n")[1].split("\n## ")[0]
    (name,) = re.findall(r"Save\s`(\S+)`", section)
    code, command = re.findall(r"^```\w+\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)
    (folder / name).parent.mkdir(parents=True, exist_ok=True)
    (folder / name).write_text(code)
    processes = Processes()
    processes.until("the consumer to exit", lambda: is_listening(port), False)

    shell = processes.start(["setsid", "sh", "-ec", command], folder, variables, service=False)
    try:
        assert shell.wait(timeout=600) == 0
    finally:
        kill_group(shell)

    # Some test runners also succeed if they find no test.
    assert database.rows("SELECT amount FROM invoice ORDER BY amount") == [(100,), (250,)]


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def kill_group(leader: subprocess.Popen[bytes]) -> None:
    with suppress(ProcessLookupError):  # all processes of the group have exited
        os.killpg(leader.pid, signal.SIGKILL)
