"""Finds, creates and empties consign's tables for the Django app.

The files in `sql` are the output of `consign migrate --print --no-order-index --dialect NAME`, for PostgreSQL
with `--schema consign`, and without spaces at the ends of lines. So `manage.py migrate` needs no binary.
"""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from importlib.resources import files
from typing import Any

from django.apps import apps
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.db.backends.base.base import BaseDatabaseWrapper

from .._event import qualify

APP = "consign_outbox.django"
OWN_SCHEMA = "consign"
VENDORS = ("postgresql", "mysql")

_MYSQL_LOCK_WAIT_SECONDS = 5
_POSTGRES_LOCK_WAIT = "2s"
_SET_LOCK_TIMEOUT = "SELECT set_config('lock_timeout', %s, true)"

_TABLE = re.compile(r'(?:TABLE IF NOT EXISTS|ON) (?:"consign"\.)?["`](\w+)')
# The column tells consign's outbox from an application's own table of the same name.
_FIND_OUTBOXES = """SELECT n.nspname, pg_table_is_visible(c.oid)
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace JOIN pg_attribute a ON a.attrelid = c.oid
    WHERE c.relname = 'outbox_event' AND a.attname = 'lease_token'
    AND (pg_table_is_visible(c.oid) OR n.nspname = 'consign')"""

# The indexes of exclusive and of ordered mode, under the names that `consign migrate` gives them.
_POSTGRES_INDEXES = {
    "outbox_event_expr_available_at_idx": "((sequence + 0), available_at) WHERE (status = 'NEW') IS TRUE",
    "outbox_event_aggregate_id_status_sequence_aggregate_type_idx": (
        "(aggregate_id, status, sequence, aggregate_type)"
    ),
}
_MYSQL_INDEXES = {
    "idx_order": "(`status`, `sequence`, `available_at`)",
    "idx_aggregate": "(`aggregate_id`, `status`, `sequence`, `aggregate_type`)",
}
_INDEXED_COLUMNS = {"aggregate_id", "aggregate_type", "available_at", "sequence", "status"}
_LIST_COLUMNS = """SELECT column_name FROM information_schema.columns
    WHERE table_schema = %s AND table_name = 'outbox_event'"""
_LIST_POSTGRES_INDEXES = """SELECT c.relname, i.indisvalid
    FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid WHERE i.indrelid = to_regclass(%s)"""

# The test runner changes the database of an alias, so the key has both.
_found_schemas: dict[tuple[str, str], str | None] = {}


def is_app_installed() -> bool:
    return apps.apps_ready and apps.is_installed(APP)


def find_schema(connection: BaseDatabaseWrapper) -> str | None:
    """Returns the schema of consign's tables, or None if they are on the search path."""
    if connection.vendor != "postgresql":
        return None
    if configured := configured_schema():
        return configured

    database = (connection.alias, connection.settings_dict["NAME"])
    if database not in _found_schemas:
        outboxes = _find_outboxes(connection)
        if not outboxes:
            return OWN_SCHEMA
        _found_schemas[database] = None if any(outboxes.values()) else OWN_SCHEMA
    return _found_schemas[database]


@contextmanager
def limiting_lock_waits(connection: BaseDatabaseWrapper) -> Iterator[None]:
    """Producers queue behind a statement that waits for a table's lock. The limits are those of the binary.

    On PostgreSQL, the limit holds only in a transaction. A concurrent index build needs none, because it
    blocks no producer, and would fail whenever any query of the database takes longer.
    """
    if connection.vendor == "mysql":
        [(former,)] = query(connection, "SELECT @@SESSION.lock_wait_timeout")
        query(connection, f"SET SESSION lock_wait_timeout = {min(former, _MYSQL_LOCK_WAIT_SECONDS)}")
        try:
            yield
        finally:
            query(connection, f"SET SESSION lock_wait_timeout = {former}")
    elif connection.vendor == "postgresql" and connection.in_atomic_block:
        [(former,)] = query(connection, "SELECT current_setting('lock_timeout')")
        query(connection, _SET_LOCK_TIMEOUT, _POSTGRES_LOCK_WAIT)
        yield  # after an error, the rollback restores the setting
        query(connection, _SET_LOCK_TIMEOUT, former)
    else:
        yield


def create_tables(connection: BaseDatabaseWrapper) -> None:
    """Creates the missing tables. An existing table is neither changed nor locked."""
    if connection.vendor not in VENDORS:
        return
    schema = choose_schema(connection)
    existing = list_tables(connection, schema)

    with connection.cursor() as cursor:
        # Even with IF NOT EXISTS, the statement needs the privilege to create schemas.
        if schema and not query(connection, "SELECT 1 FROM pg_namespace WHERE nspname = %s", schema):
            cursor.execute(f'CREATE SCHEMA "{schema}"')
        for table, statement in _read_statements(connection):
            if table not in existing:
                cursor.execute(statement.replace('"consign".', f'"{schema}".'))
        if schema:
            cursor.execute(_read_closing_statement(existing).replace('"consign".', f'"{schema}".'))


def create_order_indexes(connection: BaseDatabaseWrapper) -> None:
    """Adds the indexes with which a worker or a relay keeps the order, without blocking writes."""
    if connection.vendor not in VENDORS:
        return
    schema = choose_schema(connection)
    # An adopted outbox may have other columns. `consign migrate` knows which index suits it.
    columns = {
        name for (name,) in query(connection, _LIST_COLUMNS, schema or connection.settings_dict["NAME"])
    }
    if not columns >= _INDEXED_COLUMNS:
        return

    statements = _plan_postgres_indexes(connection, schema) if schema else _plan_mysql_indexes(connection)
    with limiting_lock_waits(connection), connection.cursor() as cursor:
        for statement in statements:
            cursor.execute(statement)


def _plan_postgres_indexes(connection: BaseDatabaseWrapper, schema: str) -> Iterator[str]:
    table = f'"{schema}".outbox_event'
    is_valid = dict(query(connection, _LIST_POSTGRES_INDEXES, table))
    # A test can run migrations inside its own transaction.
    concurrently = "" if connection.in_atomic_block else "CONCURRENTLY"
    for name, definition in _POSTGRES_INDEXES.items():
        # An interrupted build leaves an invalid index.
        if is_valid.get(name) is False:
            yield f'DROP INDEX {concurrently} "{schema}".{name}'
        if not is_valid.get(name):
            yield f"CREATE INDEX {concurrently} {name} ON {table} {definition}"


def _plan_mysql_indexes(connection: BaseDatabaseWrapper) -> Iterator[str]:
    existing = {row[2] for row in query(connection, "SHOW INDEX FROM outbox_event")}
    for name, definition in _MYSQL_INDEXES.items():
        if name not in existing:
            yield f"ALTER TABLE outbox_event ADD KEY {name} {definition}, ALGORITHM = INPLACE, LOCK = NONE"


def empty_tables(connection: BaseDatabaseWrapper) -> None:
    if connection.vendor not in VENDORS:
        return
    schema = choose_schema(connection)
    tables = {table for table, _ in _read_statements(connection)} & list_tables(connection, schema)

    with connection.cursor() as cursor:
        for table in sorted(tables):
            cursor.execute(f'DELETE FROM "{schema}".{table}' if schema else f"DELETE FROM {table}")


def configured_schema() -> str | None:
    schema: str | None = getattr(settings, "CONSIGN_SCHEMA", None)
    qualify(schema, "outbox_event")  # refuses an invalid name
    return schema


def choose_schema(connection: BaseDatabaseWrapper) -> str | None:
    """Returns the name of the schema that has or gets the tables. MySQL has none."""
    if connection.vendor != "postgresql":
        return None
    if configured := configured_schema():
        return configured

    return next(iter(_find_outboxes(connection)), OWN_SCHEMA)


def _find_outboxes(connection: BaseDatabaseWrapper) -> dict[str, bool]:
    """Returns the schema with an outbox, if any, and whether the search path leads to that outbox.

    Of two outboxes, either may belong to another service, which would get this project's events.
    """
    outboxes = dict(query(connection, _FIND_OUTBOXES))
    if len(outboxes) > 1:
        raise ImproperlyConfigured(
            f"the database {connection.alias!r} has consign's tables in the schemas "
            f"{' and '.join(sorted(outboxes))}: set CONSIGN_SCHEMA to the schema that this project uses"
        )
    return outboxes


def list_tables(connection: BaseDatabaseWrapper, schema: str | None) -> set[str]:
    if schema is None:
        return set(connection.introspection.table_names())
    return {
        name for (name,) in query(connection, "SELECT tablename FROM pg_tables WHERE schemaname = %s", schema)
    }


def _read_statements(connection: BaseDatabaseWrapper) -> list[tuple[str, str]]:
    """Returns each statement that creates a table or an index, with the name of that table."""
    if connection.vendor == "postgresql":
        dialect = "postgres"
    else:
        dialect = "mariadb" if getattr(connection, "mysql_is_mariadb", False) else "mysql"
    statements = (files(APP) / "sql" / f"{dialect}.sql").read_text().split(";\n")
    return [(found[1], statement) for statement in statements if (found := _TABLE.search(statement))]


def _read_closing_statement(existing: set[str]) -> str:
    """Returns the statement that closes PostgreSQL's tables to an HTTP API, without the existing tables."""
    *_, statement, _ = (files(APP) / "sql/postgres.sql").read_text().split(";\n")
    for table in existing:
        statement = statement.replace(f"''\"consign\".\"{table}\"''", "NULL")
    return statement


def query(connection: BaseDatabaseWrapper, sql: str, *values: str) -> list[Any]:
    """Uses the driver's cursor, so that `assertNumQueries` does not depend on which test runs first."""
    connection.ensure_connection()
    with connection.wrap_database_errors, connection.connection.cursor() as cursor:
        cursor.execute(sql, values or None)
        return list(cursor.fetchall()) if cursor.description else []
