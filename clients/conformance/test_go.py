"""Runs the tests that concern only Go, which are written in Go."""

from collections.abc import Callable

import pytest

from projects import Project
from servers import DRIVERS, Database
from variants_go import GO_TEST, GORM_PROGRAM, PACKAGE, PROGRAM, database_url


def test_go_unit_tests_pass() -> None:
    PACKAGE.prepare()
    PACKAGE.run(GO_TEST)


@pytest.mark.servers
@pytest.mark.parametrize("kind", DRIVERS)
@pytest.mark.parametrize(
    "project",
    [pytest.param(PROGRAM, id="sql"), pytest.param(GORM_PROGRAM, id="gorm", marks=pytest.mark.full)],
)
def test_go_tests_pass(project: Project, kind: str, databases: Callable[[str], Database]) -> None:
    database = databases(kind)
    project.prepare()
    selection, schema = (["-skip=^TestPgx"], "") if database.is_mysql else ([], "consign")

    project.run([*GO_TEST, *selection], DATABASE_URL=database_url(database.url), SCHEMA=schema)
