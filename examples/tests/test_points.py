"""Follows examples/points/README.md: two services on the classic MySQL tables, with RabbitMQ between them.

A `toml` block is saved under the name in the comment before it. `sql` and `sh` blocks run once, and a command
must exit with 0 unless its comment names another code. In a `console` block, a SELECT is repeated until it
returns the table below it. `cargo xtask tidy` checks that the Chinese page has the same blocks.
"""

import json
import os
import re
import shlex
import subprocess
import textwrap
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from urllib.request import HTTPCookieProcessor, ProxyHandler, build_opener
from uuid import uuid4

import pytest
from sqlalchemy import Connection, NullPool, create_engine

from projects import ROOT, plain_url
from servers import DEADLINE_SECONDS, Broker, Database, Processes, reserved_port, variable

PAGE = (ROOT / "examples/points/README.md").read_text().split("\n## The same shop in one database\n")[0]
BLOCK = re.compile(
    r"^(?:<!-- file: (?P<path>\S+) -->\n)?(?P<indent> *)```(?P<syntax>\w+)\n(?P<code>.*?)^(?P=indent)```$",
    re.MULTILINE | re.DOTALL,
)
LOCK_WAITS = """SELECT DISTINCT object_name FROM performance_schema.data_locks
    WHERE object_schema = DATABASE() AND lock_status = 'WAITING'"""


def section(heading: str) -> str:
    return PAGE.split(f"\n## {heading}\n")[1].split("\n## ")[0]


class Reader:
    """Runs the page's blocks, with this test's own names for the databases, the queues and the ports."""

    def __init__(self, folder: Path, broker: Broker, cleanup: ExitStack) -> None:
        self._folder = folder
        self._name = f"example_{uuid4().hex[:12]}"
        self._ports = {port: str(cleanup.enter_context(reserved_port())) for port in ("9185", "9187")}
        self._services: dict[str, subprocess.Popen[bytes]] = {}
        self._browser = build_opener(ProxyHandler({}), HTTPCookieProcessor())
        self.checked_results = 0

        self.orders = Database("mysql", f"{self._name}_orders")
        cleanup.callback(self.orders.drop)
        self.points = Database("mysql", f"{self._name}_points")
        cleanup.callback(self.points.drop)
        cleanup.callback(
            broker.delete, f"{self._name}-events", [f"{self._name}-points", f"{self._name}-dead"]
        )
        self._variables = {
            "ORDERS_URL": plain_url(self.orders.url),
            "POINTS_URL": plain_url(self.points.url),
            "AMQP_URL": broker.url,
        }

        engine = create_engine(self.orders.url, isolation_level="AUTOCOMMIT", poolclass=NullPool)
        self._session: Connection = cleanup.enter_context(engine.connect())
        self._processes = Processes()
        cleanup.callback(self._processes.kill_all)

    def follow(self, text: str) -> None:
        for block in BLOCK.finditer(text):
            code = textwrap.dedent(block["code"])
            match block["syntax"]:
                case "toml":
                    (self._folder / Path(block["path"]).name).write_text(self._with_own_names(code))
                case "sql":
                    for statement in code.split(";\n")[:-1]:
                        self._session.exec_driver_sql(self._with_own_databases(statement))
                case "sh":
                    for line in code.splitlines():
                        self._run_command(line)
                case "console":
                    for query in code.split("mysql> ")[1:]:
                        self._check_result(*query.split(";\n"))
                case other:
                    assert other == "text"

    def consign(self, *arguments: str, exit_code: int = 0) -> str:
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("CONSIGN_")}
        ended = subprocess.run(
            [variable("BINARY"), *arguments],
            cwd=self._folder,
            env={**inherited, **self._variables},
            stdout=subprocess.PIPE,
            text=True,
            timeout=DEADLINE_SECONDS,
        )
        assert ended.returncode == exit_code, f"consign {shlex.join(arguments)} printed:\n{ended.stdout}"
        return ended.stdout

    def browse(self, url: str) -> str:
        with self._browser.open(self._with_own_names(url), timeout=DEADLINE_SECONDS) as response:
            return str(response.read().decode())

    def _run_command(self, line: str) -> None:
        match shlex.split(line, comments=True):
            case ["consign", "run", "--config", config, "2>>", _, "&"]:
                command = [variable("BINARY"), "run", "--config", config]
                self._services[f"%?{Path(config).stem}"] = self._processes.start(
                    command, self._folder, self._variables
                )
            case ["kill", "-9", job]:
                if job == "%?points":
                    waits = [("points_account",)]
                    self._processes.until("the consumer to wait", lambda: self.points.rows(LOCK_WAITS), waits)
                self._processes.kill(self._services.pop(job))
            case ["kill", *jobs]:
                for service in map(self._services.pop, jobs):
                    service.terminate()
                    assert self._processes.wait_for_exit(service) == 0
            case ["consign", *arguments]:
                self.consign(*arguments, exit_code=int(line.partition("# exits with ")[2] or 0))
            case _:
                pytest.fail(f"cannot run this line of the page: {line}")

    def _check_result(self, statement: str, output: str) -> None:
        statement = self._with_own_databases(statement)

        def table() -> list[list[str]]:
            result = self._session.exec_driver_sql(statement)
            rows = [["NULL" if value is None else str(value) for value in row] for row in result]
            return [list(result.keys()), *rows]

        if statement.startswith("SELECT"):
            lines = [line for line in output.splitlines() if line.startswith("|")]
            shown = [[cell.strip() for cell in line.split("|")[1:-1]] for line in lines]
            self._processes.until(statement, table, shown)
        else:
            assert output == f"Query OK, {self._session.exec_driver_sql(statement).rowcount} rows affected\n"
        self.checked_results += 1

    def _with_own_names(self, text: str) -> str:
        return re.sub(r"(?<=:)918\d", lambda port: self._ports[port[0]], text).replace(
            "shop-", f"{self._name}-"
        )

    def _with_own_databases(self, statement: str) -> str:
        statement = re.sub(r"(?<=DATABASE )|(?<=USE )|\b(?=points\.)", f"{self._name}_", statement)
        return statement.replace("CREATE DATABASE", "CREATE DATABASE IF NOT EXISTS")


@pytest.fixture
def reader(tmp_path: Path, broker: Broker) -> Iterator[Reader]:
    with ExitStack() as cleanup:
        yield Reader(tmp_path, broker, cleanup)


def schema_names(reader: Reader) -> set[str]:
    """Returns the names of all tables, and of the columns and indexes of the two classic ones."""
    own = "table_schema = DATABASE()"
    classic = f"{own} AND table_name IN ('outbox_event', 'consumed_operation')"
    query = f"""SELECT table_name, '' FROM information_schema.tables WHERE {own}
        UNION SELECT column_name, table_name FROM information_schema.columns WHERE {classic}
        UNION SELECT index_name, table_name FROM information_schema.statistics WHERE {classic}"""
    return {f"{table}.{name}" for each in (reader.orders, reader.points) for name, table in each.rows(query)}


def test_page_quotes_the_configs() -> None:
    quotes = {block["path"]: block["code"] for block in BLOCK.finditer(PAGE) if block["syntax"] == "toml"}

    assert quotes == {path: (ROOT / path).read_text() for path in quotes}
    assert len(quotes) == 2


@pytest.mark.servers
def test_page_lists_all_that_migrate_adds(reader: Reader) -> None:
    reader.follow(section("Create the classic tables") + section("Configure both services"))
    before = schema_names(reader)

    reader.follow(section("Add what consign needs").split("\n|")[0])

    added = {name.split(".")[1] for name in schema_names(reader) - before}
    rows = [
        line.split("|") for line in section("Add what consign needs").splitlines() if line.startswith("|")
    ]
    assert {name for row in rows[2:] for name in re.findall(r"`(\w+)`", row[2])} == added


@pytest.mark.servers
def test_page_lists_the_warnings_of_doctor(reader: Reader) -> None:
    reader.follow(PAGE.split("\nCreate the exchange")[0])
    reader.consign("topology", "apply", "--config", "points.toml")

    reports = [
        reader.consign("doctor", "--json", "--config", name) for name in ("orders.toml", "points.toml")
    ]

    findings = [finding for report in reports for finding in json.loads(report)["findings"]]
    listed = re.findall(r"^\| `(\S+)`", section("Before you use your own tables"), re.MULTILINE)
    assert {finding["code"] for finding in findings if finding["severity"] == "warning"} == set(listed)


@pytest.mark.servers
def test_each_order_awards_its_points_once(reader: Reader) -> None:
    until_dead_letter, rest = PAGE.split("\n### Repair the dead letter\n")
    reader.follow(until_dead_letter)

    # Both dashboards show the failure, at the addresses that the page gives.
    for sign_in in re.findall(r"`consign (dashboard [^`]+)`", rest):
        reader.browse(reader.consign(*sign_in.split(), "--print-link").split()[-1])
    orders, dead_letters = re.findall(r"<(http://\S+)>", rest)
    event = reader.browse(f"{orders}/search?q=e-4")
    assert "points/award" in event and "changed 0 rows, expected exactly 1" in event
    assert 'value="delivery:1"' in reader.browse(dead_letters)

    reader.follow(rest)

    assert reader.checked_results == PAGE.count("mysql> ")
    assert reader.orders.rows("SELECT DISTINCT status FROM outbox_event") == [("SENT",)]
    swept = "SELECT event_id FROM consign_attempt WHERE outcome = 'swept' AND lease_token = 'slow-relay'"
    assert reader.orders.rows(swept) == [("e-6",)]
    markers = reader.points.rows("SELECT event_id FROM consumed_operation ORDER BY event_id")
    assert markers == [("e-1",), ("e-4",), ("e-5",), ("e-6",), ("e-7",)]
