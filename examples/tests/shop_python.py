"""How to build, lint, test and start the Python shops."""

import sys

import projects
from projects import Project
from shops import PAID, Language
from variants_python import PACKAGE

MODULE = [sys.executable, "-m"]
PYTHON = Language(
    "python",
    Project(
        "examples/python",
        lint=[
            *projects.lint_python("examples/python", "examples/tests", "examples/idempotency/order.py"),
            *projects.run_ruff("examples/migrations"),
            ["rubocop", "--cache=false", str(projects.ROOT / "examples/migrations/rails")],
        ],
        package=PACKAGE,
    ),
    projects.sqlalchemy_url,
    pay=[sys.executable, "shop.py", *PAID],
    serve=[*MODULE, "uvicorn", "serve:app", "--port", "{port}"],
    consume=[sys.executable, "consume.py"],
    test=[*MODULE, "pytest", "--quiet", "test_shop.py"],
)

SETTINGS = "--settings=django_shop.settings"
DJANGO = Language(
    "django",
    PYTHON.project,
    projects.plain_url,
    pay=[*MODULE, "django", "shell", SETTINGS, "-c", "from django_shop.urls import pay; pay(1, 7, 100)"],
    serve=[*MODULE, "django", "runserver", SETTINGS, "--noreload", "{port}"],
    consume=None,
    test=None,
)

FLASK = Language(
    "flask",
    PYTHON.project,
    projects.sqlalchemy_url,
    pay=[*MODULE, "flask", "--app=flask_shop", "pay", *PAID],
    serve=[*MODULE, "flask", "--app=flask_shop", "run", "--port={port}"],
    consume=None,
    test=None,
)

PSYCOPG = Language(
    "psycopg",
    PYTHON.project,
    projects.plain_url,
    pay=[sys.executable, "psycopg_shop.py", *PAID],
    serve=[*MODULE, "uvicorn", "psycopg_shop:app", "--port={port}"],
    consume=None,
    test=None,
)
