"""Follows the quick start of the Java guide, with the files and commands that the page prints."""

import os
import re
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest

from end_to_end import is_listening, kill_group, run_end_to_end_test
from projects import JVM, ROOT, plain_url
from servers import DEADLINE_SECONDS, Database, Processes, reserved_port, variable
from variants_java import PACKAGE, jdbc_url

pytestmark = pytest.mark.servers

FILE = re.compile(r"^`(\S+)`:\n\n<!-- file: \S+ -->\n```\w+\n(.*?)^```$", re.MULTILINE | re.DOTALL)
COMMANDS = re.compile(r"^```(?:sh|console)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


@pytest.mark.parametrize(
    "database", ["mysql", pytest.param("postgres", marks=pytest.mark.full)], indirect=True
)
def test_each_sale_gets_one_invoice(database: Database, tmp_path: Path) -> None:
    PACKAGE.prepare()  # with the variables below, this is the first step
    processes = Processes()
    variables = {
        "DATABASE_URL": plain_url(database.url),
        "CONSIGN__DASHBOARD__LISTEN": "127.0.0.1:0",
        "JDBC_URL": jdbc_url(database.url),
        "PATH": os.pathsep.join([str(Path(variable("BINARY")).parent), os.environ["PATH"]]),
        "JAVA_TOOL_OPTIONS": " ".join(JVM),
    }

    def start(commands: str) -> None:
        # Maven starts a second process, so each terminal is a process group.
        process = processes.start(["setsid", "sh", "-ec", commands], tmp_path, variables)
        terminals.callback(kill_group, process)

    def run(command: str) -> str:
        return subprocess.check_output(["sh", "-ec", command], text=True, timeout=DEADLINE_SECONDS)

    with ExitStack() as cleanup, ExitStack() as terminals:
        port = cleanup.enter_context(reserved_port())
        cleanup.callback(processes.kill_all)
        section = (ROOT / "docs/guides/java.md").read_text().split("\n## Quick start\n")[1].split("\n## ")[0]
        # Only the port changes, so that test runs can share a machine.
        section = section.replace("8000", str(port))
        if not database.is_mysql:
            # The page asks for these two changes on PostgreSQL.
            section = section.replace("#consign.schema=", "consign.schema=")
            section = section.replace("consign init ", "consign init --schema consign ")
        for name, content in FILE.findall(section):
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(content)
        _, consign, service, sell, session = COMMANDS.findall(section)
        show, invoices = session.removeprefix("$ ").splitlines()

        start(consign)
        processes.until("the signing key", (tmp_path / "webhook.key").exists)
        start(service)
        processes.until("the build", (tmp_path / "target/classes/sales/Sales.class").exists)
        processes.until("the service", lambda: is_listening(port))
        schema = database.url.database if database.is_mysql else "consign"
        outbox = f"table_schema = '{schema}' AND table_name = 'outbox_event'"
        tables = f"SELECT 1 FROM information_schema.tables WHERE {outbox}"
        processes.until("consign's tables", lambda: database.rows(tables), [(1,)])
        run(sell)

        processes.until("the invoice", lambda: run(show), invoices)
        unsent = f"SELECT status FROM {schema}.outbox_event WHERE status <> 'SENT'"
        processes.until("the end of the push", lambda: database.rows(unsent), [])

        terminals.close()
        run_end_to_end_test("java", tmp_path, variables, port, database)
