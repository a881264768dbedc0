import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from functools import cache
from uuid import uuid4

import pytest

from projects import plain_url
from servers import Database, Link, Processes, variable
from service import Service
from variants import VARIANTS

CONFIG = """
store = {{ url = "{url}"{schema} }}
destination.main = {{ type = "embedded", path = "queues.db", queue = [{{ name = "q", bindings = ["#"] }}] }}
route = [{{ event_type = "*", destination = "main" }}]
consumer = [{{ name = "conformance", source = "main", queue = "q", push_to = "service" }}]
destination.service = {{ type = "http", url = "https://service.invalid/", duplicates = "harmless" }}
"""
TABLES = [
    "CREATE TABLE effect (order_id VARCHAR(32) NOT NULL)",
    "CREATE TABLE account (id INT PRIMARY KEY, points INT NOT NULL CHECK (points <= 1000))",
    "CREATE TABLE card (account_id INT NOT NULL, FOREIGN KEY (account_id) REFERENCES account (id))",
    "INSERT INTO account VALUES (1, 0)",
]
POSTGRES_TABLES = ["CREATE TABLE seat (id INT UNIQUE DEFERRABLE INITIALLY DEFERRED)"]


@pytest.fixture(scope="session")
def databases(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[[str], Database]]:
    """Gives the database of each kind, with the tables that `consign migrate` creates."""
    with ExitStack() as cleanup:

        @cache
        def create(kind: str) -> Database:
            database = Database(kind, f"clients_{uuid4().hex[:12]}")
            cleanup.callback(database.drop)
            folder = tmp_path_factory.mktemp(kind)
            schema = "" if database.is_mysql else ', schema = "consign"'
            (folder / "consign.toml").write_text(CONFIG.format(url=plain_url(database.url), schema=schema))
            subprocess.run([variable("BINARY"), "migrate"], cwd=folder, env={}, check=True)
            database.execute(*TABLES, *([] if database.is_mysql else POSTGRES_TABLES))
            return database

        yield create


@pytest.fixture(
    scope="session",
    params=[
        pytest.param((variant, kind), marks=[pytest.mark.full] if variant.full else [])
        for variant in VARIANTS
        for kind in variant.databases
    ],
    ids=lambda each: f"{each[0].language}-{each[0].library}-{each[1]}",
)
def service(request: pytest.FixtureRequest, databases: Callable[[str], Database]) -> Iterator[Service]:
    """The tests of a variant share its process, because starting the programs takes most of the time."""
    variant, kind = request.param
    variant.program.prepare()
    database = databases(kind)
    server = (str(database.url.host), database.url.port or (3306 if database.is_mysql else 5432))
    with closing(Link(*server)) as link, ExitStack() as cleanup:
        service = Service(variant, database, link, Processes())
        cleanup.callback(service.processes.kill_all)
        service.start()
        yield service
