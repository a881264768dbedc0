"""Runs the tests that concern only Node, which are in node/src/tests and node/full/src."""

import os
import tomllib
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest

import variants_python
from projects import plain_url
from servers import Database, variable
from service import Service
from variants_node import FULL_PROGRAM, WORKERS
from workers import Site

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
@pytest.mark.only(language="node", database="postgres")
def test_each_library_explains_a_transaction_that_ended_for_idleness(service: Service) -> None:
    variant = service.variant
    command, url = variant.launch(variant, service.database.url)

    variant.program.run(
        [command[0], "--test-force-exit", *command[1:], "test-idle"],
        DATABASE_URL=f"{url}?idle_in_transaction_session_timeout=1000",
        SCHEMA=service.schema,
    )


@pytest.mark.only(language="node")
def test_worker_finds_the_database_of_each_library(service: Service, tmp_path: Path) -> None:
    """A worker delivers every event of its outbox, so it needs a database of its own."""
    variant = service.variant
    database = Database("mysql" if service.database.is_mysql else "postgres", f"worker_{uuid4().hex[:12]}")
    (tmp_path / "consign").symlink_to(variable("BINARY"))

    try:
        database.execute("CREATE TABLE effect (order_id VARCHAR(32) NOT NULL)")
        command, url = variant.launch(variant, database.url)
        variant.program.run(
            [command[0], "--test-force-exit", *command[1:], "test-worker"],
            DATABASE_URL=url,
            SCHEMA=service.schema,
            PATH=f"{tmp_path}{os.pathsep}{os.environ['PATH']}",
        )
    finally:
        database.drop()


def test_worker_prints_the_same_config_as_in_python(tmp_path: Path) -> None:
    options: dict[str, Any] = {"concurrency": 3, "ordered": True, "timeout_seconds": 90, "retention_days": 9}
    handlers = {"Job": {"timeout_seconds": 30}, "Other": {"task": True, "key": "é:{id}:{event_type}"}}
    options |= {"own_connections": 3, "handlers": handlers}
    variants: list[dict[str, Any]] = [{}, options, {"ordered": False}]
    configs = []

    for program in (WORKERS[0], variants_python.WORKERS[0]):
        program.project.prepare()
        (tmp_path / program.language).mkdir()
        database = Database("postgres", f"worker_{uuid4().hex[:12]}")
        try:
            with closing(Site(program, database, tmp_path / program.language)) as site:
                configs.append([site.run("config", **each).stdout.read_text() for each in variants])
        finally:
            database.drop()

    assert configs[0] == configs[1]
    modes = [tomllib.loads(config)["relay"].get("mode") for config in configs[0]]
    assert modes == [None, "ordered", "competing"]


@pytest.mark.full
def test_worker_derives_the_url_from_the_settings_of_knex_and_typeorm() -> None:
    FULL_PROGRAM.prepare()

    FULL_PROGRAM.run(["node", "--test-force-exit", "dist/urls.test.js"])


@pytest.mark.full
def test_sentry_gets_a_failure_without_any_option() -> None:
    FULL_PROGRAM.prepare()

    FULL_PROGRAM.run(["node", "dist/sentry.test.js"])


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
