"""Flask-SQLAlchemy. The handler uses `db.session`, which has already run a query when a request arrives."""

from contextlib import suppress
from functools import partial
from typing import Any

from consign_outbox import Result
from consign_outbox.sqlalchemy import Inbox, emit, emit_many
from consign_outbox.testing import assert_emitted, deliver
from flask import Flask
from flask_sqlalchemy import SQLAlchemy
from sqlalchemy import text
from sqlalchemy.exc import DBAPIError

import fixture
from fixture import SCHEMA, SECRET

app = Flask(__name__)
app.config["SQLALCHEMY_DATABASE_URI"] = fixture.URL
db = SQLAlchemy(app, engine_options={"connect_args": fixture.WITHOUT_TLS, "pool_pre_ping": True})
inbox = Inbox(fixture.NAME, db.session, schema=SCHEMA, skip_unknown_types=fixture.SKIPS_UNKNOWN_TYPES)
endpoint = inbox.wsgi(SECRET)
app.post("/wsgi")(lambda: endpoint)


@app.before_request
def load_settings() -> None:
    db.session.execute(text("SELECT COUNT(*) FROM effect"))


ports = {"wsgi": fixture.serve_wsgi(app)}


def create(name: str, secret: str, **options: Any) -> Inbox:
    created = Inbox(name, db.session, **options)
    created.wsgi(secret)
    return created


def handle(*message: Any) -> Result:
    with app.app_context():
        return inbox.handle(*message)


def once(key: str, options: dict[str, Any], order: fixture.Order, after: list[str] | None) -> bool:
    with app.app_context(), fixture.deferring_errors() as catching:
        if after is None:
            return inbox.once(key, lambda session: handler(session, order), **options)
        load_settings()
        with catching:
            has_run = inbox.once(key, lambda session: handler(session, order), **options, within=db.session)
        for statement in after:
            db.session.execute(text(statement))
        db.session.commit()
    return has_run


def batch(calls: list[dict[str, Any]], results: list[str]) -> None:
    with app.app_context(), db.session.begin():
        for call in calls:
            with fixture.recording_errors(results):
                work = partial(handler, order=call["payload"])
                results.append(str(inbox.once(call["key"], work, within=db.session)).lower())


def handler(_: object, order: fixture.Order) -> None:
    if "undo" in order:
        with db.session.begin_nested() as nested:
            db.session.execute(text(order["undo"]))
            nested.rollback()
    for statement in order["sql"]:
        db.session.execute(text(statement))
    if "ignore" in order:
        with suppress(DBAPIError):
            db.session.execute(text(order["ignore"]))
    if "emit" in order:
        emit(db.session, order["emit"], fixture.FOLLOW_UP, schema=SCHEMA)
    if "record" in order:
        db.session.execute(text(fixture.record(order)))
    if order.get("then") == "commit":
        db.session.connection().commit()
    fixture.finish_handler(order)


def produce(sql: str, end: str, event: dict[str, Any]) -> object:
    write: Any = emit_many if "events" in event else emit
    with app.app_context():
        if end == "autocommit":
            db.session.connection(execution_options={"isolation_level": "AUTOCOMMIT"})
        db.session.execute(text(sql))
        event_id = write(db.session, schema=SCHEMA, **event)
        fixture.finish_producer(end)
        db.session.commit()
    return event_id


def run_steps(steps: list[dict[str, Any]]) -> list[str]:
    results: list[str] = []
    with app.app_context():
        for step in steps:
            with fixture.recording_errors(results):
                if "deliver" in step:
                    results.append(deliver(db.session, inbox, step["deliver"], step["payload"]))
                else:
                    assert_emitted(db.session, step["emitted"], step.get("payload", ...), schema=SCHEMA)
                    results.append("passed")
    return results
