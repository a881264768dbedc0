from contextlib import suppress
from typing import Any

from consign_outbox.sqlalchemy import Inbox, emit
from consign_outbox.testing import assert_emitted, deliver
from sqlalchemy import create_engine, text
from sqlalchemy.exc import DBAPIError
from sqlalchemy.orm import Session

import fixture
from fixture import SCHEMA, SECRET

engine = create_engine(fixture.URL, connect_args=fixture.WITHOUT_TLS)
inbox = Inbox(fixture.NAME, engine, schema=SCHEMA)
handle = inbox.handle
ports = {"wsgi": fixture.serve_flask(inbox.wsgi(SECRET)), "asgi": fixture.serve_asgi(inbox.asgi(SECRET))[0]}


def create(name: str, schema: str, secret: str) -> None:
    Inbox(name, engine, schema=schema).wsgi(secret)


def handler(session: Session, order: fixture.Order) -> None:
    for statement in order["sql"]:
        session.execute(text(statement))
    if "ignore" in order:
        with suppress(DBAPIError):
            session.execute(text(order["ignore"]))
    if "emit" in order:
        emit(session, order["emit"], fixture.FOLLOW_UP, schema=SCHEMA)
    if order.get("then") == "commit":
        session.commit()
    fixture.finish_handler(order)


def produce(sql: str, end: str, event: dict[str, Any]) -> str:
    bind = engine.execution_options(isolation_level="AUTOCOMMIT") if end == "autocommit" else engine
    with Session(bind) as session, session.begin():
        session.execute(text(sql))
        event_id = emit(session, schema=SCHEMA, **event)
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
