from contextlib import suppress
from functools import partial
from typing import Any

from consign_outbox import Result
from consign_outbox.sqlalchemy import Inbox, emit, emit_many
from consign_outbox.testing import assert_emitted, deliver
from sqlalchemy import create_engine, text
from sqlalchemy.exc import DBAPIError
from sqlalchemy.orm import Session

import fixture
from fixture import SCHEMA, SECRET

engine = create_engine(fixture.URL, connect_args=fixture.WITHOUT_TLS)
inbox = Inbox(fixture.NAME, engine, schema=SCHEMA, skip_unknown_types=fixture.SKIPS_UNKNOWN_TYPES)
ports = {"wsgi": fixture.serve_flask(inbox.wsgi(SECRET)), "asgi": fixture.serve_asgi(inbox.asgi(SECRET))[0]}


def create(name: str, secret: str, **options: Any) -> Inbox:
    created = Inbox(name, engine, **options)
    created.wsgi(secret)
    return created


def handle(*message: Any) -> Result:
    return inbox.handle(*message)


def once(key: str, options: dict[str, Any], order: fixture.Order, after: list[str] | None) -> bool:
    if after is None:
        return inbox.once(key, lambda db: handler(db, order), **options)
    with fixture.deferring_errors() as catching, Session(engine) as session, session.begin():
        with catching:
            has_run = inbox.once(key, lambda db: handler(db, order), **options, within=session)
        for statement in after:
            session.execute(text(statement))
    return has_run


def batch(calls: list[dict[str, Any]], results: list[str]) -> None:
    with Session(engine) as session, session.begin():
        for call in calls:
            with fixture.recording_errors(results):
                work = partial(handler, order=call["payload"])
                results.append(str(inbox.once(call["key"], work, within=session)).lower())


def handler(session: Session, order: fixture.Order) -> None:
    if "undo" in order:
        with session.begin_nested() as nested:
            session.execute(text(order["undo"]))
            nested.rollback()
    for statement in order["sql"]:
        session.execute(text(statement))
    if "ignore" in order:
        with suppress(DBAPIError):
            session.execute(text(order["ignore"]))
    if "emit" in order:
        emit(session, order["emit"], fixture.FOLLOW_UP, schema=SCHEMA)
    if "record" in order:
        session.execute(text(fixture.record(order)))
    if order.get("then") == "commit":
        session.commit()
    fixture.finish_handler(order)


def produce(sql: str, end: str, event: dict[str, Any]) -> object:
    write: Any = emit_many if "events" in event else emit
    bind = engine.execution_options(isolation_level="AUTOCOMMIT") if end == "autocommit" else engine
    with Session(bind) as session, session.begin():
        session.execute(text(sql))
        event_id = write(session, schema=SCHEMA, **event)
        fixture.finish_producer(end)
    return event_id


def run_steps(steps: list[dict[str, Any]]) -> list[str]:
    results: list[str] = []
    with Session(engine) as session:
        for step in steps:
            with fixture.recording_errors(results):
                if "deliver" in step:
                    results.append(deliver(session, inbox, step["deliver"], step["payload"]))
                else:
                    assert_emitted(session, step["emitted"], step.get("payload", ...), schema=SCHEMA)
                    results.append("passed")
    return results
