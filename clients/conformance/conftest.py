import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from functools import cache
from pathlib import Path
from typing import cast
from uuid import uuid4

import pytest

import variants_node
import variants_python
from projects import Variant, plain_url
from servers import Database, variable
from service import Service, running
from variants import VARIANTS
from workers import Program, Site

# Add a language's worker programs here.
PROGRAMS = [*variants_python.WORKERS, *variants_node.WORKERS]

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


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Runs a test with a site on each worker program and database. pytest.ini explains the markers."""
    if "empty_site" not in metafunc.fixturenames:
        return
    marker = metafunc.definition.get_closest_marker
    only, plain_on = marker("only_worker"), marker("plain_on")
    plain_kinds = plain_on.args[0].split() if plain_on else ["postgres"]

    cases = []
    for program in PROGRAMS:
        is_pooled = marker("pooled") and "postgres" in program.databases
        for kind in (*program.databases, *(["pgbouncer"] if is_pooled else [])):
            actual = {"language": program.language, "library": program.library, "database": kind}
            if only and any(actual[name] not in allowed.split() for name, allowed in only.kwargs.items()):
                continue
            is_plain = (any if marker("everywhere") else all)([program.is_main, kind in plain_kinds])
            marks = [] if is_plain else [pytest.mark.full]
            cases.append(pytest.param((program, kind), marks=marks, id="-".join(actual.values())))
    metafunc.parametrize("empty_site", cases, indirect=True)


@pytest.fixture
def empty_site(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Site]:
    """A database without consign's tables."""
    program: Program
    program, kind = request.param
    program.project.prepare()
    database = Database("postgres" if kind == "pgbouncer" else kind, f"worker_{uuid4().hex[:12]}")
    try:
        with closing(Site(program, database, tmp_path)) as site:
            if kind == "pgbouncer":
                site.use_pgbouncer()
            yield site
    finally:
        database.drop()


@pytest.fixture
def site(empty_site: Site) -> Site:
    empty_site.create_tables()
    return empty_site
