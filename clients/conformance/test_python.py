"""Runs clients/python/tests, which have the cases that concern only Python, against the installed wheel."""

import os
import sys
from collections.abc import Callable

import pytest

from projects import ROOT, sqlalchemy_url
from servers import Database
from variants_python import PACKAGE


@pytest.mark.servers
@pytest.mark.parametrize(("kind", "excluded"), [("postgres", "test_driver.py"), ("mysql", "test_psycopg.py")])
def test_pythons_own_tests_pass(kind: str, excluded: str, databases: Callable[[str], Database]) -> None:
    PACKAGE.prepare()

    PACKAGE.run(
        [sys.executable, "-m", "pytest", "--quiet", "--tb=short", "tests", f"--ignore=tests/{excluded}"],
        DATABASE_URL=sqlalchemy_url(databases(kind).url),
        PYTHONPATH=os.pathsep.join(str(ROOT / each) for each in ("examples/python", "clients/conformance")),
    )
