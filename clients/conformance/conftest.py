import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import cache
from typing import cast
from uuid import uuid4

import pytest

from projects import Variant, plain_url
from servers import Database, variable
from service import Service, running
from variants import VARIANTS

CONFIG = """
store = {{ url = "{url}"{schema} }}
relay.mode = "competing"
destination.main = {{ type = "embedded", path = "queues.db", queue = [{{ name = "q", bindings = ["#"] }}] }}
route = [{{ event_type = "*", destination = "main" }}]
consumer = [{{ name = "conformance", source = "main", queue = "q", push_to = "service" }}]
destination.service = {{ type = "http", url = "https://service.invalid/", duplicates = "harmless" }}
"""
TABLES = [
    "CREATE TABLE effect (order_id VARCHAR(32) NOT NULL)",
    "CREATE TABLE account (id INT PRIMARY KEY, points INT NOT NULL CHECK (points <= 1000))",
    "CREATE TABLE card (account_id INT NOT NULL, FOREIGN KEY (account_id) REFERENCES account (id))",
    "CREATE TABLE note (order_id VARCHAR(32) NOT NULL, content VARCHAR(255))",
    "CREATE TABLE scratch (id INT)",
    "INSERT INTO account VALUES (1, 0)",
]
POSTGRES_TABLES = ["CREATE TABLE seat (id INT UNIQUE DEFERRABLE INITIALLY DEFERRED)"]


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deselects the variants of `service` that a marker such as `only(database="mysql")` excludes."""

    def applies(item: pytest.Item) -> bool:
        for marker in item.iter_markers("only"):
            assert isinstance(item, pytest.Function)
            variant, kind = cast(tuple[Variant, str], item.callspec.params["service"])
            actual = {"language": variant.language, "library": variant.library, "database": kind}
            if any(actual[name] not in allowed.split() for name, allowed in marker.kwargs.items()):
                return False
        return True

    config.hook.pytest_deselected(items=[item for item in items if not applies(item)])
    items[:] = filter(applies, items)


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
    with running(variant, databases(kind)) as service:
        yield service


@pytest.fixture(autouse=True)
def new_inbox(request: pytest.FixtureRequest) -> None:
    """An inbox remembers failures and warnings, so each test gets its own."""
    if "service" in request.fixturenames:
        request.getfixturevalue("service").create()
