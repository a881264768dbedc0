"""Mistakes with SQLAlchemy's sessions and with Flask-SQLAlchemy."""

import gc
import sqlite3
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from typing import Any

import pytest
from consign_outbox import Conflict, Event, current_message
from consign_outbox.sqlalchemy import Inbox, emit, emit_many
from consign_outbox.testing import assert_emitted, deliver
from flask import Flask, current_app
from flask_sqlalchemy import SQLAlchemy
from sqlalchemy import Connection, Engine, Update, create_engine, event, text
from sqlalchemy.exc import IntegrityError
from sqlalchemy.orm import Session, sessionmaker

from sales import NOTHING, ONCE, SCHEMA, URL, Base, Effect, Numbered, Sale, engine

Log = pytest.LogCaptureFixture


def inbox_for(handler: Callable[[Session, Any], object], sessions: Any = engine, **options: Any) -> Inbox:
    inbox = Inbox("billing", sessions, schema=SCHEMA)
    inbox.handler("Sold", key="{id}", **options)(handler)
    return inbox


def bill(session: Session, sale: dict[str, str]) -> None:
    session.add(Effect(order_id=sale["id"]))


@pytest.fixture
def db() -> Iterator[SQLAlchemy]:
    app = Flask(__name__)
    app.config["SQLALCHEMY_DATABASE_URI"] = URL
    db = SQLAlchemy(app)
    with app.app_context():
        yield db
        db.session.close()
        db.engine.dispose()


ENDINGS: dict[str, Callable[[Session], object]] = {
    "session commit": Session.commit,
    "session rollback": Session.rollback,
    "session close": Session.close,
    "connection commit": lambda session: session.connection().commit(),
    "connection rollback": lambda session: session.connection().rollback(),
    "commit as text": lambda session: session.execute(text("/* save */ -- now\n commit")),
    "begin as text": lambda session: session.connection().exec_driver_sql("START TRANSACTION"),
}


@pytest.mark.parametrize("ending", ENDINGS)
def test_handler_that_ends_its_transaction_stores_nothing_even_if_it_hides_the_error(ending: str) -> None:
    sale, single = Sale(), create_engine(URL, pool_size=1, max_overflow=0)

    def handler(session: Session, _: object) -> None:
        session.execute(text(sale.insert))
        with suppress(RuntimeError):
            ENDINGS[ending](session)
        session.execute(text(sale.insert))

    result = inbox_for(handler, single).handle(*sale.message)
    with single.begin() as next_user:  # would commit what the attempt left on the connection
        next_user.execute(text("SELECT 1"))
    single.dispose()

    assert (result.outcome, sale.stored()) == ("failed", NOTHING)
    assert result.reason.startswith("the attempt failed")


def test_session_that_routes_reads_to_a_replica_uses_the_primary() -> None:
    sale, replica = Sale(), create_engine(URL.set(database="no_replica"))

    class RoutingSession(Session):
        """From "Custom Vertical Partitioning" in SQLAlchemy's manual."""

        def get_bind(self, mapper: Any = None, *, clause: Any = None, **_: Any) -> Engine:
            return engine if self._flushing or isinstance(clause, Update) else replica

    result = inbox_for(bill, sessionmaker(class_=RoutingSession)).handle(*sale.message)

    assert (result.outcome, sale.stored()) == ("applied", ONCE)


def test_nested_application_context_cannot_write(db: SQLAlchemy) -> None:
    def handler(_: Session, sale: dict[str, str]) -> None:
        with current_app.app_context():
            db.session.add(Effect(order_id=sale["id"]))

    sale = Sale()
    result = inbox_for(handler, db.session).handle(*sale.message)

    assert (result.outcome, sale.stored()) == ("failed", NOTHING)
    assert "another session" in str(result.error)


def test_inbox_names_an_engine_without_transactions() -> None:
    result = inbox_for(bill, engine.execution_options(isolation_level="AUTOCOMMIT")).handle(*Sale().message)

    assert "AUTOCOMMIT" in str(result.error)


def test_event_can_be_written_in_a_flush_event() -> None:
    sale = Sale()

    with Session(engine) as session:
        event.listen(session, "after_flush", lambda *_: emit(session, sale.id, {}, schema=SCHEMA))
        session.add(Effect(order_id=sale.id))
        session.flush()

        assert_emitted(session, sale.id, {}, schema=SCHEMA)
        session.rollback()


def test_handler_can_use_savepoints() -> None:
    sale = Sale()

    def handler(session: Session, payload: dict[str, str]) -> None:
        with suppress(IntegrityError), session.begin_nested():
            session.execute(text("INSERT INTO account VALUES (1, 0)"))
        with session.begin_nested():
            bill(session, payload)

    assert (inbox_for(handler).handle(*sale.message).outcome, sale.stored()) == ("applied", ONCE)


def test_session_stops_working_when_the_attempt_ends() -> None:
    sale, kept = Sale(), list[Session]()
    inbox_for(lambda session, _: kept.append(session)).handle(*sale.message)

    with pytest.raises(RuntimeError, match="has ended"):
        kept[0].execute(text(sale.insert))
    with pytest.raises(RuntimeError, match="has ended"), kept[0].begin():
        bill(kept[0], {"id": sale.id})
    assert sale.stored()[0] == 0


def test_handler_whose_code_has_not_run_fails() -> None:
    async def coroutine(session: Session, sale: dict[str, str]) -> None:
        bill(session, sale)

    def generator(session: Session, sale: dict[str, str]) -> Iterator[None]:
        bill(session, sale)
        yield

    for handler in (coroutine, generator):
        sale = Sale()
        assert "has not run" in str(inbox_for(handler).handle(*sale.message).error)
        assert sale.stored() == NOTHING


def test_message_without_a_body_is_rejected() -> None:
    tombstone: Any = None

    assert inbox_for(bill).handle("id", "Sold", tombstone).action == "reject"


def test_kafkas_headers_become_text() -> None:
    seen = []
    inbox = inbox_for(lambda *_: seen.append(current_message().headers))

    inbox.handle(*Sale().message, [("Tenant", "é".encode()), ("empty", None)])

    assert seen == [{"tenant": "é"}]
    with pytest.raises(RuntimeError, match="inside a handler"):
        current_message()


def test_handler_that_never_uses_its_session_is_reported_once(db: SQLAlchemy, caplog: Log) -> None:
    inbox = inbox_for(lambda _, sale: bill(db.session(), sale), db.engine)

    for _ in range(2):
        inbox.handle(*Sale().message)

    (warning,) = caplog.messages
    assert "'billing': the handler for 'Sold' did not use its transaction" in warning


def test_handler_that_uses_its_session_or_says_that_it_does_not_is_not_reported(caplog: Log) -> None:
    for inbox in (inbox_for(bill), inbox_for(lambda *_: None, outside_transaction=True)):
        assert inbox.handle(*Sale().message).outcome == "applied"

    assert caplog.messages == []


def test_scoped_session_is_joined_after_a_query_of_the_request(db: SQLAlchemy) -> None:
    sale, inbox = Sale(), inbox_for(lambda _, sale: bill(db.session(), sale), db.session)

    for expected in ("applied", "duplicate"):
        db.session.execute(text("SELECT 1"))
        assert inbox.handle(*sale.message).outcome == expected
    assert sale.stored() == ONCE


def test_handle_does_not_commit_the_callers_explicit_transaction(db: SQLAlchemy) -> None:
    sale = Sale()

    with db.session.begin():
        assert inbox_for(bill, db.session).handle(*sale.message).action == "retry"

    assert sale.stored() == NOTHING


def test_deliver_fails_if_the_real_inbox_would_drop_the_change(db: SQLAlchemy) -> None:
    def handler(_: Session, sale: dict[str, str]) -> None:
        bill(db.session(), sale)

    for session in (db.session, db.session()):
        with pytest.raises(AssertionError, match="does not commit"):
            deliver(session, inbox_for(handler, db.engine), "Sold", {"id": Sale().id})
        assert deliver(session, inbox_for(handler, db.session), "Sold", {"id": Sale().id}) == "applied"
        assert deliver(session, inbox_for(bill, db.engine), "Sold", {"id": Sale().id}) == "applied"


def test_deliver_flushes_the_handlers_objects() -> None:
    inbox = inbox_for(lambda session, _: session.add(Effect(order_id="x" * 33)))

    with Session(engine) as session, pytest.raises(Exception, match="too long"):
        deliver(session, inbox, "Sold", {"id": Sale().id})


def test_sessionmaker_with_binds_works() -> None:
    sale, sessions = Sale(), sessionmaker(binds={Base: engine})

    assert (inbox_for(bill, sessions).handle(*sale.message).outcome, sale.stored()) == ("applied", ONCE)
    with sessions() as session:
        emit(session, sale.id, {}, schema=SCHEMA)
        assert_emitted(session, sale.id, schema=SCHEMA)


def test_binds_with_several_engines_need_a_default_and_writes_to_another_are_reported(caplog: Log) -> None:
    other = create_engine(URL)
    binds: dict[Any, Any] = {Effect: other, Base: engine}

    with Session(binds=binds) as session, pytest.raises(ValueError, match="also pass bind="):
        emit(session, "Sold", {}, schema=SCHEMA)
    result = inbox_for(bill, sessionmaker(engine, binds=binds)).handle(*Sale().message)
    other.dispose()

    assert result.outcome == "applied"
    assert "outside the marker's transaction" in caplog.text


@pytest.mark.parametrize("connect", [lambda: Session(engine), engine.connect], ids=["session", "connection"])
def test_event_that_is_closed_without_a_commit_is_logged(
    connect: Callable[[], Session | Connection], caplog: Log
) -> None:
    with connect() as db:
        emit(db, "Committed", {}, schema=SCHEMA)
        db.commit()
        with db.begin_nested():
            event_id = emit(db, "Lost", {}, schema=SCHEMA)
    with suppress(KeyError), connect() as db, db.begin():
        emit(db, "RolledBack", {}, schema=SCHEMA)
        raise KeyError

    (warning,) = caplog.messages
    assert warning.startswith(f"lost the event {event_id} (Lost): ")


def test_event_of_a_dropped_session_is_logged(caplog: Log) -> None:
    event_id = emit(Session(engine), "Lost", {}, schema=SCHEMA)
    gc.collect()

    assert f"lost the event {event_id}" in caplog.text


def test_once_in_a_request_that_never_commits_is_logged(db: SQLAlchemy, caplog: Log) -> None:
    sale = Sale()
    db.session.execute(text("SELECT 1"))

    inbox = inbox_for(bill, db.session)
    assert inbox.once(sale.id, lambda session: session.execute(text(sale.insert)), within=db.session)
    db.session.remove()

    assert sale.stored() == NOTHING
    assert f"lost the work of once('{sale.id}')" in caplog.text


def test_once_is_refused_after_a_query_unless_it_is_within(db: SQLAlchemy, caplog: Log) -> None:
    joined, separate = Sale(), Sale()
    inbox = Inbox("billing", db.session, schema=SCHEMA)
    db.session.execute(text("SELECT 1"))

    with pytest.raises(RuntimeError, match="within="):
        inbox.once(joined.id, lambda _: pytest.fail("the work ran"))
    assert inbox.once(joined.id, lambda session: session.execute(text(joined.insert)), within=db.session)
    assert joined.stored() == NOTHING
    db.session.commit()
    assert inbox.once(separate.id, lambda session: session.execute(text(separate.insert)))

    assert (joined.stored(), separate.stored(), caplog.messages) == (ONCE, ONCE, [])


def test_joins_option_can_only_be_explicit() -> None:
    implicit: Any = "implicit"

    assert Inbox("billing", engine, schema=SCHEMA, joins="explicit").once(Sale().id, lambda _: None)
    with pytest.raises(ValueError, match="invalid joins"):
        Inbox("billing", engine, joins=implicit)


def test_once_sees_a_marker_that_is_newer_than_its_transaction() -> None:
    sale, inbox = Sale(), inbox_for(bill)

    with Session(engine) as session:
        session.execute(text("SELECT COUNT(*) FROM effect"))  # takes MySQL's snapshot
        assert inbox.once(sale.id, lambda other: other.execute(text(sale.insert)), values={"amount": 1})

        assert not inbox.once(sale.id, lambda _: pytest.fail("ran twice"), within=session)
        with pytest.raises(Conflict):
            inbox.once(sale.id, lambda _: None, values={"amount": 2}, within=session)


def test_sqlite_is_refused_by_name() -> None:
    sqlite = create_engine("sqlite://")

    with Session(sqlite) as session:
        calls: list[Callable[[], object]] = [
            lambda: Inbox("billing", sqlite),
            lambda: Inbox("billing", sessionmaker(sqlite)),
            lambda: Inbox("billing", lambda: Session(sqlite)).once("key", lambda _: None),
            lambda: emit(session, "Sold", {}),
            lambda: deliver(session, inbox_for(bill), "Sold", {"id": 1}),
            lambda: assert_emitted(session, "Sold"),
        ]
        for call in calls:
            with pytest.raises(ValueError, match="'sqlite' is not supported"):
                call()


def test_other_objects_are_refused_by_name() -> None:
    with closing(sqlite3.connect(":memory:")) as connection:
        others: list[tuple[Any, str]] = [(connection, "sqlite3.Connection"), (engine, "Engine")]
        for other, name in others:
            with pytest.raises(TypeError, match=f"{name} is not supported"):
                emit(other, "Sold", {})
            with pytest.raises(TypeError, match=f"{name} is not supported"):
                assert_emitted(other, "Sold")
    with engine.connect() as connected, pytest.raises(TypeError, match="Connection is not supported"):
        inbox_for(bill, connected)


def test_many_events_are_serialized_after_the_flush() -> None:
    sale, row = Sale(), Numbered()

    with Session(engine) as session:
        session.add(row)
        emit_many(session, [Event(sale.id, row)], schema=SCHEMA)

        assert row.order_id is not None
        assert assert_emitted(session, sale.id, schema=SCHEMA) == {"order_id": row.order_id}
        session.rollback()


def test_event_that_is_written_twice_gets_two_ids() -> None:
    twice = [Event("Sold", {})] * 2

    with Session(engine) as session:
        assert len(set(emit_many(session, twice, schema=SCHEMA))) == 2
        session.rollback()


@pytest.mark.parametrize(
    ("payload", "kind"), [({1}, TypeError), ("\ud800", UnicodeEncodeError)], ids=["set", "text"]
)
def test_error_of_an_invalid_event_keeps_its_class(payload: object, kind: type[Exception]) -> None:
    with Session(engine) as session, pytest.raises(kind, match="event 1 of the list"):
        emit_many(session, [Event("Sold", {}), Event("Sold", payload)], schema=SCHEMA)
