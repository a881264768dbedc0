"""The Django app, in the project python/bookshop."""

import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest

from projects import ROOT, plain_url
from servers import DEADLINE_SECONDS, Database, variable
from variants_python import PROGRAM

pytestmark = pytest.mark.servers

on_both = pytest.mark.parametrize("project", ["postgres", "mysql"], indirect=True)
SAVE_ORDER = "Order.objects.create(pk=1)"
UNTIL_IDLE = ("consign", "--until-idle", f"--timeout={DEADLINE_SECONDS}s")
TO_QUEUE = """route = [{ event_type = "*", destination = "main" }]
destination.main = { type = "embedded", path = "queue.db", queue = [{ name = "all", bindings = ["*"] }] }"""
POSTGRES_LAYOUT = [
    """SELECT table_name, column_name, udt_name, character_maximum_length, is_nullable, column_default,
        collation_name, is_identity FROM information_schema.columns WHERE table_schema = 'consign'""",
    "SELECT tablename, indexdef FROM pg_indexes WHERE schemaname = 'consign'",
    """SELECT relname, CAST(reloptions AS TEXT) FROM pg_class
        WHERE relnamespace = to_regnamespace('consign') AND relkind = 'r'""",
]
MYSQL_LAYOUT = [
    """SELECT table_name, column_name, column_type, is_nullable, column_default, collation_name, extra
        FROM information_schema.columns WHERE table_schema = DATABASE()""",
    """SELECT table_name, index_name, seq_in_index, column_name, non_unique
        FROM information_schema.statistics WHERE table_schema = DATABASE()""",
]


@dataclass(frozen=True)
class Project:
    database: Database
    folder: Path

    def manage(self, *arguments: str, code: int = 0, **settings: object) -> str:
        """Runs a management command. Only `consign` and `test` can find the binary."""
        environment = {
            "PATH": str(self.folder / "bin") if arguments[0] in ("consign", "test") else "",
            "DATABASE_URL": plain_url(self.database.url),
            "SETTINGS": json.dumps(settings),
        }
        done = subprocess.run(
            [sys.executable, "-m", "django", *arguments, "--settings=bookshop.settings"],
            cwd=PROGRAM.folder,
            env=environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=5 * DEADLINE_SECONDS,
        )
        assert done.returncode == code, done.stdout
        return done.stdout

    def migrate_with_binary(self, schema: str, database: Database | None = None) -> None:
        database = database or self.database
        store = f'url = "{plain_url(database.url)}"' + ("" if database.is_mysql else f', schema = "{schema}"')
        consumer = 'name = "bookshop", push_to = "http://127.0.0.1:8000/"'
        (self.folder / "consign.toml").write_text(f"store = {{ {store} }}\nconsumer = [{{ {consumer} }}]\n")
        # The app creates the indexes of both modes.
        for mode in ("ordered", "exclusive"):
            environment = {"CONSIGN__RELAY__MODE": mode}
            subprocess.run([variable("BINARY"), "migrate"], cwd=self.folder, env=environment, check=True)

    def run_relay(self, schema: str, receiver: str) -> None:
        """Starts a relay once, which records the receiver of the outbox's events."""
        url = plain_url(self.database.url)
        store = f'url = "{url}"' + ("" if self.database.is_mysql else f', schema = "{schema}"')
        (self.folder / "consign.toml").write_text(f"store = {{ {store} }}\n{receiver}\n")
        for command in (["migrate"], ["topology", "apply"], ["run", "--until-idle"]):
            subprocess.run([variable("BINARY"), *command], cwd=self.folder, env={}, check=True)

    def forget_migrations(self) -> None:
        """As after a reset that leaves consign's tables."""
        self.database.execute("DELETE FROM django_migrations WHERE app = 'consign_outbox'")

    def outbox_schemas(self) -> list[str]:
        sql = "SELECT schemaname FROM pg_tables WHERE tablename = 'outbox_event' ORDER BY 1"
        return [schema for (schema,) in self.database.rows(sql)]


@pytest.fixture
def project(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Project]:
    PROGRAM.prepare()
    (tmp_path / "bin").mkdir()
    os.symlink(variable("BINARY"), tmp_path / "bin/consign")
    database = Database(getattr(request, "param", "postgres"), f"django_{uuid4().hex[:12]}")
    yield Project(database, tmp_path)
    database.drop()


def read_layout(database: Database) -> set[tuple[Any, ...]]:
    """Each row begins with the name of its table."""
    return {
        row for sql in (MYSQL_LAYOUT if database.is_mysql else POSTGRES_LAYOUT) for row in database.rows(sql)
    }


@pytest.mark.parametrize("dialect", ["postgres", "mysql", "mariadb"])
def test_app_has_the_statements_that_the_binary_prints(dialect: str) -> None:
    """If the tables change, print the files again, and add a migration that upgrades existing tables."""
    schema = ["--schema", "consign"] if dialect == "postgres" else []
    command = [variable("BINARY"), "migrate", "--print", "--no-order-index", "--dialect", dialect, *schema]

    printed = re.sub(" +\n", "\n", subprocess.check_output(command, env={}, text=True))

    assert (ROOT / f"clients/python/src/consign_outbox/django/sql/{dialect}.sql").read_text() == printed


@on_both
def test_migrate_creates_the_tables_of_the_binary(project: Project) -> None:
    with ExitStack() as cleanup:
        other = Database("mysql" if project.database.is_mysql else "postgres", f"django_{uuid4().hex[:12]}")
        cleanup.callback(other.drop)
        project.migrate_with_binary("consign", other)
        expected = read_layout(other)

    project.manage("migrate")

    # The binary creates only the tables that its config needs.
    tables = {row[0] for row in expected}
    assert {"outbox_event", "consumed_operation"} < tables
    assert {row for row in read_layout(project.database) if row[0] in tables} == expected


def test_migrate_closes_only_its_new_tables_to_an_http_api(project: Project) -> None:
    project.database.open_to_http_api("consign")
    project.database.execute("CREATE TABLE consign.consign_pause (subject TEXT)")

    project.manage("migrate", CONSIGN_SCHEMA="consign")

    assert project.outbox_schemas() == ["consign"]
    assert project.database.tables_open_to_http_api() == {"consign_pause"}


def test_makemigrations_finds_no_change_and_reversing_drops_nothing(project: Project) -> None:
    project.manage("migrate")
    project.manage("makemigrations", "--check", "--dry-run")
    project.manage("shell", "--command", SAVE_ORDER)
    layout = read_layout(project.database)

    assert "Unapplying consign_outbox.0001" in project.manage("migrate", "consign_outbox", "zero")
    assert read_layout(project.database) == layout
    project.manage("flush", "--noinput")
    project.manage("migrate")

    assert project.database.rows("SELECT event_type FROM consign.outbox_event") == [("OrderSaved",)]


@pytest.mark.parametrize(
    ("project", "setting"),
    [("postgres", {"CONSIGN_SCHEMA": "public"}), ("mysql", {"CONSIGN_ADOPT_OUTBOX": True})],
    indirect=["project"],
)
def test_first_migrate_refuses_another_services_outbox(project: Project, setting: dict[str, Any]) -> None:
    project.run_relay("public", TO_QUEUE)

    assert f"set {next(iter(setting))} = " in project.manage("migrate", code=1)

    project.manage("migrate", **setting)
    project.manage("migrate")  # as in a project that has adopted the outbox without a setting


@on_both
def test_migrate_accepts_the_outbox_of_the_projects_inbox_after_a_reset(project: Project) -> None:
    project.manage("migrate")
    project.manage(*UNTIL_IDLE)
    project.forget_migrations()

    project.manage("migrate")

    project.forget_migrations()
    project.database.execute(
        f"UPDATE {'' if project.database.is_mysql else 'consign.'}consign_process "
        "SET facts = REPLACE(facts, 'bookshop', 'payroll')"
    )
    assert "go to the inbox 'payroll'" in project.manage("migrate", code=1)


@on_both
def test_migrate_accepts_its_own_outbox_with_a_broker_after_a_reset(project: Project) -> None:
    project.manage("migrate", SECRET_KEY="of this project")
    project.run_relay("consign", TO_QUEUE)
    project.forget_migrations()

    assert "a relay sends elsewhere" in project.manage("migrate", code=1, SECRET_KEY="of another project")
    project.manage("migrate", SECRET_KEY="of this project")


def test_first_migrate_refuses_an_outbox_whose_relay_has_left_no_record(project: Project) -> None:
    project.migrate_with_binary("consign")
    project.database.execute(
        "INSERT INTO consign.outbox_event (event_id, event_type, payload, status) "
        "VALUES ('1', 'SalaryChanged', '{}', 'SENT')"
    )

    assert "an unknown relay" in project.manage("migrate", code=1)


@pytest.mark.parametrize("project", ["mysql"], indirect=True)
def test_index_migration_gives_way_to_producers_behind_an_open_transaction(project: Project) -> None:
    project.manage("migrate", "consign_outbox", "0001")
    emit = "INSERT INTO outbox_event (event_id, event_type, payload) VALUES ('1', 'OrderSaved', '{}')"

    with project.database.holding(emit):
        assert "Lock wait timeout" in project.manage("migrate", code=1)

    project.manage("migrate")


def test_first_migration_does_not_wait_for_a_locked_table(project: Project) -> None:
    project.manage("migrate", "consign_outbox", "0001")

    with project.database.holding("LOCK TABLE consign.consign_process"):
        project.manage("migrate", "consign_outbox", "zero", SECRET_KEY="of this project")
        assert "lock timeout" in project.manage("migrate", code=1)


@pytest.mark.parametrize("schema", ["public", pytest.param("consign", marks=pytest.mark.full)])
def test_existing_tables_are_adopted_where_they_are(project: Project, schema: str) -> None:
    project.migrate_with_binary(schema)
    project.database.execute(
        f"INSERT INTO {schema}.outbox_event (event_id, event_type, payload) "
        "VALUES ('earlier', 'OrderSaved', json_build_object('id', 2))"
    )

    # A producer's open transaction would block any statement that changes the table.
    with project.database.holding(f"LOCK TABLE {schema}.outbox_event IN ROW EXCLUSIVE MODE"):
        project.manage("migrate", CONSIGN_SCHEMA=schema)
    project.manage("shell", "--command", SAVE_ORDER)
    project.manage(*UNTIL_IDLE)

    assert project.outbox_schemas() == [schema]
    assert project.database.rows("SELECT id FROM bookshop_invoice ORDER BY id") == [(1,), (2,)]


def test_emit_fails_once_another_service_has_a_second_outbox(project: Project) -> None:
    project.manage("migrate")
    project.migrate_with_binary("public")

    assert "set CONSIGN_SCHEMA" in project.manage("shell", "--command", SAVE_ORDER, code=1)

    assert project.database.rows("SELECT event_id FROM public.outbox_event") == []


@pytest.mark.full
def test_setting_chooses_between_two_outboxes(project: Project) -> None:
    for schema in ("consign", "public"):
        project.migrate_with_binary(schema)

    assert "set CONSIGN_SCHEMA" in project.manage("migrate", code=1)
    project.manage("migrate", CONSIGN_SCHEMA="books")
    project.manage("shell", "--command", SAVE_ORDER, CONSIGN_SCHEMA="books")

    assert project.database.rows("SELECT event_type FROM books.outbox_event") == [("OrderSaved",)]
    assert 'schema = "books"' in project.manage("consign", "config", CONSIGN_SCHEMA="books")


@pytest.mark.parametrize(
    ("project", "flags", "settings"),
    [
        ("postgres", ["--parallel=2"], {}),
        ("mysql", [], {}),
        pytest.param(
            "postgres",
            [],
            {"MIGRATION_MODULES": dict.fromkeys(["bookshop", "consign_outbox"])},
            marks=pytest.mark.full,
        ),
    ],
    indirect=["project"],
)
def test_projects_own_tests_pass(project: Project, flags: list[str], settings: dict[str, Any]) -> None:
    assert "Ran 7 tests" in project.manage("test", "bookshop", "--noinput", *flags, **settings)


@pytest.mark.full
def test_advice_names_the_management_command(project: Project) -> None:
    error = project.manage("consign", code=1)

    assert "-m django consign --settings=bookshop.settings migrate" in error
    assert "no inbox named 'other'" in project.manage("consign", "--inbox=other", "status", code=2)
