"""Runs the tests that concern only Node, which are in node/src/tests and node/full/src."""

from collections.abc import Callable

import pytest

from projects import plain_url
from servers import Database
from service import Service
from variants_node import FULL_PROGRAM

pytestmark = pytest.mark.servers


@pytest.mark.only(language="node")
def test_guards_nesting_and_inputs(service: Service) -> None:
    variant, database = service.variant, service.database
    command, url = variant.launch(variant, database.url)

    try:
        # The pools' connections would keep the process alive.
        variant.program.run(
            [command[0], "--test-force-exit", *command[1:], "test"], DATABASE_URL=url, SCHEMA=service.schema
        )
    finally:
        database.execute("DELETE FROM account WHERE id >= 1000")


@pytest.mark.full
def test_node_package_works_in_jest(databases: Callable[[str], Database]) -> None:
    FULL_PROGRAM.prepare()

    FULL_PROGRAM.run(["npm", "test"], DATABASE_URL=plain_url(databases("postgres").url), SCHEMA="consign")


@pytest.mark.full
def test_services_on_nestjs_cls_commit_with_the_marker(databases: Callable[[str], Database]) -> None:
    FULL_PROGRAM.prepare()

    FULL_PROGRAM.run(
        ["node", "dist/cls.test.js"], DATABASE_URL=plain_url(databases("postgres").url), SCHEMA="consign"
    )
