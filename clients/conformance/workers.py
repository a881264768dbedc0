"""Starts a language's worker program on a database of its own. README.md describes that program."""

import json
import os
import signal
import subprocess
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from uuid import uuid4

from sqlalchemy import URL, make_url

from projects import Command, Project, plain_url
from servers import DEADLINE_SECONDS, Database, Processes, variable

# No handler reaches this timeout, and no drain ends by it.
PATIENT = 600
CONFIG = """
store = {{ url = "{url}"{schema} }}
consumer = [{{ name = "jobs", push_to = "http://127.0.0.1:8000/" }}]
"""


@dataclass(frozen=True)
class Program:
    language: str
    library: str
    project: Project
    # Runs in the project's folder.
    command: Command
    # Writes DATABASE_URL.
    url: Callable[[URL], str]
    variables: Mapping[str, str] = field(default_factory=dict)
    databases: tuple[str, ...] = ("postgres", "mysql")
    # On these databases, CI runs the tests with this program, unless the marker `in_ci` names libraries.
    main_on: tuple[str, ...] = ()


@dataclass(frozen=True)
class Worker:
    """A process of the program, which leads its own process group."""

    process: subprocess.Popen[bytes]
    stdout: Path
    stderr: Path
    log_file: Path

    @property
    def output(self) -> str:
        return self.stdout.read_text() + self.stderr.read_text()

    def log(self, *words: str) -> list[Any]:
        """Returns the package's warnings and errors that contain all the words."""
        return [entry for entry in read_lines(self.log_file) if all(word in entry["text"] for word in words)]

    def wait(self) -> int:
        return self.process.wait(DEADLINE_SECONDS)

    def child(self) -> int:
        """Returns the process id of consign, which must be running."""
        (pid,) = (pid for pid in children(self.process.pid) if "--worker" in command_line(pid))
        return pid


class Site:
    """A database with the tables `effect` and `failure`, and the workers of one test."""

    def __init__(self, program: Program, database: Database, folder: Path) -> None:
        self.program, self.database, self.folder = program, database, folder
        self.name = "jobs"
        self.is_pooled = False
        self.url = database.url
        self.schema = "" if database.is_mysql else "consign"
        self.prefix = self.schema and f"{self.schema}."
        # On a busy machine, frequent polls would cost more CPU time than the worker that they wait for.
        self.until = Processes(pause_seconds_max=0.5).until
        self._workers: list[Worker] = []
        self._variables: dict[str, str] = {}

        # A handler that gets these fields records its start, and waits for `release`.
        self._started, self._gate = folder / "started", folder / "gate"
        self.recorded = {"started": str(self._started)}
        self.held = {**self.recorded, "wait_for": str(self._gate)}
        self._started.touch()

        self.temporary, self.binary = folder / "tmp", folder / "bin/consign"
        self.temporary.mkdir()
        self.binary.parent.mkdir()
        self.binary.symlink_to(variable("BINARY"))
        database.execute(
            "CREATE TABLE effect (position SERIAL, job VARCHAR(32) NOT NULL)",
            "CREATE TABLE failure (job VARCHAR(32) NOT NULL, error VARCHAR(64) NOT NULL)",
        )

    def use_pgbouncer(self) -> None:
        """Both the workers' pools and consign then share PgBouncer's four connections.

        As on many hosted databases, the server also ends a transaction that is idle for ten seconds.
        """
        setting = "idle_in_transaction_session_timeout = '10s'"
        self.database.execute(f"ALTER DATABASE {self.url.database} SET {setting}")

        self.is_pooled = True
        pooler = make_url(variable("PGBOUNCER_URL"))
        self.url = self.url.set(host=pooler.host, port=pooler.port)
        self._variables["CONSIGN__STORE__POOLED"] = "true"

    def create_tables(self) -> None:
        create_tables(self.database, self.schema, self.folder)

    def consign(self, config: str, *arguments: str) -> None:
        """Runs the binary without a worker."""
        run_consign(self.database, self.folder, config, *arguments)

    def start(
        self,
        *arguments: str,
        variables: Mapping[str, str] | None = None,
        handlers: Mapping[str, object] | None = None,
        **options: object,
    ) -> Worker:
        stdout, stderr, log = (self.folder / f"{len(self._workers)}.{end}" for end in ("out", "err", "log"))
        paths = [path for path in os.environ["PATH"].split(os.pathsep) if not Path(path, "consign").exists()]
        environment = {
            **{name: value for name, value in os.environ.items() if not name.startswith("CONSIGN_")},
            "PATH": os.pathsep.join([str(self.binary.parent), *paths]),
            "TMPDIR": str(self.temporary),
            "NAME": self.name,
            "DATABASE_URL": self.program.url(self.url),
            "SCHEMA": self.schema,
            "WORKER_OPTIONS": json.dumps(options),
            "HANDLERS": json.dumps(handlers or {"Job": {}, "Other": {}}),
            "LOG": str(log),
            **self._variables,
            **self.program.variables,
            **(variables or {}),
        }

        with stdout.open("w") as out, stderr.open("w") as err:
            process = subprocess.Popen(
                [*self.program.command, *arguments],
                cwd=self.program.project.folder,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=err,
                start_new_session=True,
            )
        self._workers.append(Worker(process, stdout, stderr, log))
        return self._workers[-1]

    def run(self, *arguments: str, code: int = 0, **options: Any) -> Worker:
        worker = self.start(*arguments, **options)
        assert worker.wait() == code
        return worker

    def run_until_idle(self, code: int = 0, **options: Any) -> Worker:
        return self.run("--until-idle", "--timeout", f"{DEADLINE_SECONDS}s", code=code, **options)

    def emit(self, event_type: str = "Job", aggregate: str = "", **fields: object) -> str:
        """Writes an event whose handler inserts the event's id into `effect`, and returns that id."""
        job = uuid4().hex
        usual = {
            "sql": [f"INSERT INTO effect (job) VALUES ('{job}')"],
            "give_up_sql": [f"INSERT INTO failure VALUES ('{job}', '{{error}}')"],
        }
        payload = json.dumps({**usual, **fields})
        literal = payload.replace("'", "''").replace(":", r"\:")
        self.database.execute(
            f"INSERT INTO {self.prefix}outbox_event (event_id, event_type, aggregate_id, payload) "
            f"VALUES ('{job}', '{event_type}', NULLIF('{aggregate}', ''), '{literal}')"
        )
        return job

    def effects(self) -> list[str]:
        return [job for (job,) in self.database.rows("SELECT job FROM effect ORDER BY position")]

    def failures(self) -> list[tuple[Any, ...]]:
        """Returns the job and the error's class for each committed give-up callback."""
        return self.database.rows("SELECT job, error FROM failure")

    def events(self, column: str = "status") -> dict[str, Any]:
        return {
            row[0]: row[1]
            for row in self.database.rows(f"SELECT event_id, {column} FROM {self.prefix}outbox_event")
        }

    def markers(self) -> set[tuple[Any, ...]]:
        columns = "consumer_name, business_key, event_id, fingerprint"
        table = f"{self.prefix}consumed_operation"
        return set(self.database.rows(f"SELECT {columns} FROM {table} WHERE comparison_version IS NULL"))

    def resend_all(self) -> None:
        self.database.execute(f"UPDATE {self.prefix}outbox_event SET status = 'NEW', sent_at = NULL")

    def starts(self) -> list[int]:
        """Returns the process id of each handler that has recorded its start."""
        return [int(line) for line in self._started.read_text().split()]

    def until_started(self, count: int) -> None:
        self.until(f"{count} handlers to start", lambda: len(self.starts()) >= count)

    def until_all_sent(self) -> None:
        self.until("all events to be sent", lambda: set(self.events().values()), {"SENT"})

    def release(self) -> None:
        self._gate.touch()

    def close(self) -> None:
        """Ends all processes, and prints their output for pytest to show after a failure."""
        self.release()
        for worker in self._workers:
            if worker.process.poll() is None:
                for pid in (*children(worker.process.pid), worker.process.pid):
                    with suppress(ProcessLookupError):
                        os.kill(pid, signal.SIGKILL)
            worker.wait()
            print(f"--- {worker.process.args!r}\n{worker.output}")


def create_tables(database: Database, schema: str, folder: Path) -> None:
    setting = schema and f', schema = "{schema}"'
    run_consign(database, folder, CONFIG.format(url=plain_url(database.url), schema=setting), "migrate")


def run_consign(database: Database, folder: Path, config: str, *arguments: str) -> None:
    (folder / "consign.toml").write_text(config)
    environment = {"DATABASE_URL": plain_url(database.url)}
    subprocess.run([variable("BINARY"), *arguments], cwd=folder, env=environment, check=True)


def read_lines(path: Path) -> list[Any]:
    """Returns the complete lines of JSON in a file that a program appends to."""
    return [json.loads(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []


def children(parent: int) -> list[int]:
    pids = (int(path.name) for path in Path("/proc").iterdir() if path.name.isdigit())
    return [pid for pid in pids if _status(pid)[1:2] == [str(parent)]]


def is_running(pid: int) -> bool:
    return _status(pid)[:1] not in ([], ["Z"])


def command_line(pid: int) -> str:
    return _read(f"/proc/{pid}/cmdline")


def _status(pid: int) -> list[str]:
    """Returns the fields of /proc/PID/stat after the name. The first two are the state and the parent."""
    return _read(f"/proc/{pid}/stat").rpartition(")")[2].split()


def _read(path: str) -> str:
    try:
        return Path(path).read_text(errors="replace")
    except (FileNotFoundError, ProcessLookupError):  # the process has ended
        return ""
