from contextlib import nullcontext, suppress
from typing import Any

import psycopg
from consign_outbox import Result
from consign_outbox.psycopg import Inbox, emit, emit_many
from consign_outbox.testing import assert_emitted, deliver
from psycopg.rows import dict_row
from psycopg_pool import ConnectionPool

import fixture
from fixture import SCHEMA, SECRET

settings = {"autocommit": True, "row_factory": dict_row, **fixture.WITHOUT_TLS}
pool = ConnectionPool(fixture.URL.replace("+psycopg", ""), kwargs=settings, open=True, timeout=120)
inbox = Inbox(fixture.NAME, pool.connection, schema=SCHEMA, skip_unknown_types=fixture.SKIPS_UNKNOWN_TYPES)
ports = {"wsgi": fixture.serve_wsgi(inbox.wsgi(SECRET))}


def create(name: str, secret: str, **options: Any) -> Inbox:
    created = Inbox(name, pool.connection, **options)
    created.wsgi(secret)
    return created


def handle(*message: Any) -> Result:
    return inbox.handle(*message)


def once(key: str, options: dict[str, Any], order: fixture.Order, after: list[str] | None) -> bool:
    if after is None:
        return inbox.once(key, lambda db: handler(db, order), **options)
    with fixture.deferring_errors() as catching, pool.connection() as connection, connection.transaction():
        with catching:
            has_run = inbox.once(key, lambda db: handler(db, order), **options, within=connection)
        for statement in after:
            connection.execute(statement)
    return has_run


def handler(connection: psycopg.Connection[Any], order: fixture.Order) -> None:
    if "undo" in order:
        with connection.transaction(force_rollback=True):
            connection.execute(order["undo"])
    for statement in order["sql"]:
        connection.execute(statement)
    if "ignore" in order:
        with suppress(psycopg.Error):
            connection.execute(order["ignore"])
    if "emit" in order:
        emit(connection, order["emit"], fixture.FOLLOW_UP, schema=SCHEMA)
    if "record" in order:
        connection.execute(fixture.record(order))
    if order.get("then") == "commit":
        connection.commit()
    fixture.finish_handler(order)


def produce(sql: str, end: str, event: dict[str, Any]) -> object:
    write: Any = emit_many if "events" in event else emit
    with pool.connection() as connection, nullcontext() if end == "autocommit" else connection.transaction():
        connection.execute(sql)
        event_id = write(connection, schema=SCHEMA, **event)
        fixture.finish_producer(end)
    return event_id


def run_steps(steps: list[dict[str, Any]]) -> list[str]:
    results: list[str] = []
    with pool.connection() as connection, connection.transaction(force_rollback=True):
        for step in steps:
            with fixture.recording_errors(results):
                if "deliver" in step:
                    results.append(deliver(connection, inbox, step["deliver"], step["payload"]))
                else:
                    assert_emitted(connection, step["emitted"], step.get("payload", ...), schema=SCHEMA)
                    results.append("passed")
    return results
