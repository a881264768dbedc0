"""How to build, lint and start the Python package and its conformance program."""

import sys

from sqlalchemy import URL

from projects import VERSION, Command, Project, Variant, lint_python, sqlalchemy_url
from workers import Program

UV = [sys.executable, "-m", "uv", "--quiet"]
WHEEL = f"dist/consign_outbox-{VERSION}-py3-none-any.whl"

PACKAGE = Project(
    "clients/python",
    build=[
        [*UV, "build", "--python", sys.executable, "--no-build-isolation"],
        [*UV, "pip", "install", "--python", sys.executable, "--reinstall", WHEEL],
    ],
    lint=[
        *lint_python("clients/python/src", "clients/python/tests", "examples/python/pymysql_driver.py"),
        # Without site-packages, to show that every framework is optional.
        ["env", f"PYTHONPATH={WHEEL}", sys.executable, "-S", "-c", "import consign_outbox.testing"],
    ],
)
PROGRAM = Project(
    "clients/conformance/python",
    lint=[
        *lint_python("clients/conformance", "clients/tasks", "xtask/compare/poller"),
        *lint_python("xtask/compare/worker/python"),
    ],
    package=PACKAGE,
)


def launch(variant: Variant, url: URL) -> tuple[Command, str]:
    return [sys.executable, "program.py", variant.library], sqlalchemy_url(url)


# On MySQL, SQLAlchemy's pool adds a ROLLBACK.
ROUND_TRIPS = {
    "sqlalchemy": {"postgres": 5, "mysql": 8},
    # asyncpg prepares the handler's new statement first.
    "asyncio": {"postgres": 6, "mysql": 8},
    # Each request opens a connection.
    "django": {"postgres": 6, "mysql": 15},
    # The pool tests its connection, and the application runs a query before each request.
    "flask": {"postgres": 7, "mysql": 10},
    "psycopg": {"postgres": 5},
}


def variant(library: str, *adapters: str, full: bool = True) -> Variant:
    round_trips = ROUND_TRIPS[library]
    return Variant(
        "python", library, adapters, PROGRAM, launch, tuple(round_trips), full, round_trips=round_trips
    )


VARIANTS = [
    variant("sqlalchemy", "wsgi", "asgi", full=False),
    variant("asyncio", "asgi"),
    variant("django", "view"),
    variant("flask", "wsgi"),
    variant("psycopg", "wsgi"),
]

# The libraries share the worker's code, and importing SQLAlchemy would take most of a test's CPU time.
MAIN_ON = {"psycopg": ("postgres", "pgbouncer"), "sqlalchemy": ("mysql",)}

WORKERS = [
    Program(
        "python",
        library,
        PROGRAM,
        [sys.executable, "worker.py"],
        sqlalchemy_url,
        {"LIBRARY": library},
        ("postgres",) if library == "psycopg" else ("postgres", "mysql"),
        main_on=MAIN_ON.get(library, ()),
    )
    for library in ("sqlalchemy", "asyncio", "django", "flask", "psycopg")
]
