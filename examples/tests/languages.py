"""How to build, lint, test and start the shop of each language."""

import sys
from collections.abc import Callable
from dataclasses import dataclass

from sqlalchemy import URL

import projects
from projects import GO_BUILD, JVM, MAVEN, NPM_INSTALL, ROOT, UNOPTIMIZED, Command, Project

EXAMPLES = ROOT / "examples"


@dataclass(frozen=True)
class Language:
    """A command must start the program itself and not a wrapper such as `go run`, because tests kill it."""

    name: str
    project: Project
    database_url: Callable[[URL], str]
    # Pays order 1 of user 7 with the amount 100.
    pay: Command
    # {port} stands for the port, which is also in the variable PORT.
    serve: Command
    consume: Command | None
    test: Command | None


PAID = ["1", "7", "100"]
MODULE = [sys.executable, "-m"]
PYTHON = Language(
    "python",
    Project(
        "examples/python",
        lint=[
            *projects.lint_python("examples/python", "examples/tests", "examples/idempotency/order.py"),
            *projects.run_ruff("examples/migrations"),
        ],
        package=projects.PYTHON,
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

NODE = Language(
    "node",
    Project(
        "examples/node",
        build=[NPM_INSTALL, ["npm", "run", "build"]],
        lint=projects.lint_node("examples/node"),
        package=projects.NODE,
    ),
    projects.plain_url,
    pay=["node", "dist/pay.js", *PAID],
    serve=["node", "dist/serve.js"],
    consume=["node", "dist/consume.js"],
    test=["npm", "test"],
)

JAVAC = ["javac", *(f"-J{flag}" for flag in JVM), "-Xlint:all", "-Werror", "-d", "target/lint"]
APPLICATION = ["java", *JVM, "-cp", "target/classes:target/dependency/*", "shop.Application"]
JAVA = Language(
    "java",
    Project(
        "examples/java",
        build=[[*MAVEN, "test-compile"]],
        lint=[[*JAVAC, str(EXAMPLES / "idempotency/Order.java")]],  # the step `clients` runs Checkstyle
        package=projects.JAVA,
    ),
    projects.jdbc_url,
    pay=[*APPLICATION, "pay", *PAID],
    serve=[*APPLICATION, "serve"],
    consume=[*APPLICATION, "consume"],
    test=[*MAVEN, "surefire:test", "-DfailIfNoTests", f"-DargLine={' '.join(JVM)}"],
)

GO = Language(
    "go",
    Project(
        "examples/go",
        build=[GO_BUILD],
        lint=projects.lint_go(),
        package=projects.GO,
    ),
    projects.plain_url,
    pay=["./shop", "pay", *PAID],
    serve=["./shop", "serve"],
    consume=["./shop", "consume"],
    test=["go", "test", "-count=1", "-vet=off", UNOPTIMIZED, "-ldflags=-s -w"],
)

LANGUAGES = [PYTHON, NODE, JAVA, GO]
