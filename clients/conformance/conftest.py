import subprocess
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, closing
from functools import cache
from pathlib import Path
from typing import cast
from uuid import uuid4

import pytest

import variants_java
import variants_node
import variants_python
from pgpool import PRIMARY, lagging_standby, through_pgpool
from projects import Variant, plain_url
from selection import IS_FULL
from servers import Database, variable
from service import Service, running
from variants import VARIANTS
from workers import Program, Site, create_tables

# Add a language's worker programs here.
PROGRAMS = [*variants_python.WORKERS, *variants_node.WORKERS, *variants_java.WORKERS]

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


def describe(program: Variant | Program, kind: str) -> dict[str, str]:
    return {"language": program.language, "library": program.library, "database": kind}


def matches(case: Mapping[str, str], conditions: Mapping[str, str]) -> bool:
    return all(case[name] in allowed.split() for name, allowed in conditions.items())


def runs_in_ci(case: Mapping[str, str], markers: Iterable[pytest.Mark], usual: Mapping[str, str]) -> bool:
    """Each `in_ci` marker names some cases, and takes the conditions that it omits from `usual`."""
    return any(matches(case, {**usual, **each}) for each in [marker.kwargs for marker in markers] or [{}])


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Applies the markers `only` and `in_ci` to the variants of `service`."""
    excluded = set()
    for item in items:
        if isinstance(item, pytest.Function) and "service" in item.fixturenames:
            case = describe(*cast(tuple[Variant, str], item.callspec.params["service"]))
            if not all(matches(case, marker.kwargs) for marker in item.iter_markers("only")):
                excluded.add(item)
            if not runs_in_ci(case, item.iter_markers("in_ci"), {}):
                item.add_marker(pytest.mark.full)

    config.hook.pytest_deselected(items=list(excluded))
    items[:] = [item for item in items if item not in excluded]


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
        if IS_FULL or not variant.full  # collecting them only to deselect them takes seconds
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
    markers = metafunc.definition.iter_markers

    cases = []
    for program in PROGRAMS:
        is_pooled = any(markers("pooled")) and "postgres" in program.databases
        for kind in (*program.databases, *(["pgbouncer"] if is_pooled else [])):
            if kind != "postgres" and "pgpool_site" in metafunc.fixturenames:
                continue
            case = describe(program, kind)
            usual = {"library": program.library if kind in program.main_on else "", "database": "postgres"}
            if all(matches(case, marker.kwargs) for marker in markers("only_worker")):
                is_added = any(matches(case, marker.kwargs) for marker in markers("also_in_ci"))
                marks = [] if is_added or runs_in_ci(case, markers("in_ci"), usual) else [pytest.mark.full]
                cases.append(pytest.param((program, kind), marks=marks, id="-".join(case.values())))
    metafunc.parametrize("empty_site", cases, indirect=True)


@pytest.fixture(scope="session")
def template(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Database]:
    """A PostgreSQL database with consign's tables. A copy costs a fifth of `consign migrate`."""
    database = Database("postgres", f"template_{uuid4().hex[:12]}")
    try:
        create_tables(database, "consign", tmp_path_factory.mktemp("template"))
        database.disconnect_all()
        yield database
    finally:
        database.drop()


@pytest.fixture
def empty_site(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Site]:
    """A database without consign's tables, unless the test uses `site`."""
    program: Program
    program, kind = request.param
    program.project.prepare()
    if "pgpool_site" in request.fixturenames:
        kind = PRIMARY
    is_copy = kind != "mysql" and "site" in request.fixturenames
    template = request.getfixturevalue("template") if is_copy else None
    database = Database("postgres" if kind == "pgbouncer" else kind, f"worker_{uuid4().hex[:12]}", template)
    try:
        with closing(Site(program, database, tmp_path)) as site:
            if kind == "pgbouncer":
                site.use_pgbouncer()
            yield site
    finally:
        database.drop()


@pytest.fixture
def site(empty_site: Site) -> Site:
    if empty_site.database.is_mysql:  # MySQL has no templates
        empty_site.create_tables()
    return empty_site


@pytest.fixture
def pgpool_site(empty_site: Site) -> Iterator[Site]:
    """Like `site`, but the workers connect to Pgpool-II, whose standby gets none of the test's writes."""
    empty_site.create_tables()
    empty_site.url = through_pgpool(empty_site.url)
    with lagging_standby():
        yield empty_site
