"""Decides whether an outbox that exists before the app's first migration belongs to this project.

That migration also runs again after it was reversed, or after a reset that has left consign's schema. The
evidence is in `consign_process`: a row that the migration has left, and the receiver that the last relay has
recorded, which `crates/operations/src/relayed_tables.rs` describes.
"""

import json
from contextlib import suppress
from typing import Any

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.db import DatabaseError, transaction
from django.db.backends.base.base import BaseDatabaseWrapper
from django.utils.crypto import salted_hmac

from . import _discover_inboxes
from ._tables import VENDORS, choose_schema, configured_schema, list_tables, query

# A relay's own tables can be in another schema than its outbox.
_FIND_RECORD_SCHEMAS = """SELECT n.nspname FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
    WHERE c.relname = 'consign_process' AND c.relkind = 'r'
    AND (n.nspname = %s OR has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT'))"""
# consign takes a row whose facts are plain JSON for the report of a process.
_ENTRY_PREFIX = "state "


def refuse_foreign_outbox(connection: BaseDatabaseWrapper) -> None:
    if connection.vendor not in VENDORS:
        return
    schema = choose_schema(connection)
    is_adopted = configured_schema() if schema else getattr(settings, "CONSIGN_ADOPT_OUTBOX", False)
    if is_adopted or "outbox_event" not in list_tables(connection, schema):
        return

    try:
        reason = _find_other_user(connection, schema)
    except (DatabaseError, ValueError, LookupError) as error:
        reason = f"whose receiver cannot be determined ({error})"
    if reason is None:
        return

    if schema:
        remedy = f'set CONSIGN_SCHEMA = "{schema}". Otherwise set CONSIGN_SCHEMA to the name of a new schema'
    else:
        remedy = "set CONSIGN_ADOPT_OUTBOX = True. Otherwise give this project a database of its own"
    raise ImproperlyConfigured(
        f"the database {connection.alias!r} already has a table outbox_event, {reason}. "
        f"If that table belongs to this project, {remedy}"
    )


def record_project(connection: BaseDatabaseWrapper) -> None:
    """A relay's record does not show whose broker it names. Without this row, a setting has to."""
    if connection.vendor not in VENDORS or not (subject := _project_subject()):
        return
    table = _qualify(choose_schema(connection), "consign_process")

    # The row may exist already, or the account may not write to an adopted table.
    with suppress(DatabaseError), transaction.atomic(connection.alias), connection.cursor() as cursor:
        cursor.execute(
            f"INSERT INTO {table} (subject, holder, held_until, facts) VALUES (%s, '', '2999-01-01', %s)",
            [subject, _ENTRY_PREFIX + "{}"],
        )


def _find_other_user(connection: BaseDatabaseWrapper, schema: str | None) -> str | None:
    """Returns the evidence of another service, as part of a sentence."""
    outbox = f"{schema}.outbox_event" if schema else "outbox_event"
    records: list[dict[str, Any]] = []
    for table in _find_record_tables(connection, schema):
        select = f"SELECT subject, facts FROM {table} WHERE subject IN ('destinations', %s)"
        entries = dict(query(connection, select, _project_subject()))
        if _project_subject() in entries and table == _qualify(schema, "consign_process"):
            return None
        if facts := entries.get("destinations"):
            tables = json.loads(facts.removeprefix(_ENTRY_PREFIX))["tables"]
            records += [record for record in tables if record["table"] == outbox]

    if not records:
        # A relay inside a Rust program leaves no record. The column is missing in an application's own table.
        sent = f"SELECT lease_token FROM {_qualify(schema, 'outbox_event')} WHERE status = 'SENT' LIMIT 1"
        return "whose events an unknown relay has sent" if query(connection, sent) else None

    others = {record.get("inbox") for record in records} - {inbox.name for inbox in _discover_inboxes()}
    if not others:
        return None
    inbox = others.pop()
    return f"whose events go to the inbox {inbox!r}" if inbox else "whose events a relay sends elsewhere"


def _find_record_tables(connection: BaseDatabaseWrapper, schema: str | None) -> list[str]:
    if schema is None:
        return list({"consign_process"} & list_tables(connection, None))
    return [_qualify(name, "consign_process") for (name,) in query(connection, _FIND_RECORD_SCHEMAS, schema)]


def _project_subject() -> str:
    """Returns an empty string if the project has no secret key. Names such as `config` are too common."""
    try:
        name = getattr(settings, "ROOT_URLCONF", "")
        return f"django {salted_hmac('consign_outbox.project', name, algorithm='sha256').hexdigest()}"
    except ImproperlyConfigured:
        return ""


def _qualify(schema: str | None, table: str) -> str:
    return table if schema is None else '"{}".{}'.format(schema.replace('"', '""'), table)
