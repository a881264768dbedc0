"""Test helpers. They need consign's tables in a test database, but no broker and no consign process.

`db` is the test's SQLAlchemy session, `django.db.connection`, or a psycopg connection. The helpers work
inside its transaction and commit nothing, so that the test can roll back.
"""

import json
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any
from uuid import uuid4

from ._driver import Driver, guarding, is_postgres
from ._errors import unsupported
from ._event import encode, outbox_table
from ._inbox import BaseInbox, SyncInbox
from ._job import derive_idempotency_key
from ._markers import Undo
from ._message import Headers, decode_message
from ._registration import Delivery
from ._result import Outcome

if TYPE_CHECKING:
    from sqlalchemy.ext.asyncio import AsyncSession

    from . import sqlalchemy_asyncio

__all__ = ["assert_emitted", "deliver", "deliver_async"]


def deliver(
    db: Any, inbox: SyncInbox[Any], event_type: str, payload: object, *, headers: Headers = None
) -> Outcome:
    """Delivers a new message twice, as a broker may, and returns the first outcome: applied or duplicate.

    Raises the handler's exception, the error of a deferred constraint, or `Reject` for an invalid message
    or a conflict. A task runs as its first attempt, without a lease or a timeout, and finishes in `db`.
    """
    __tracebackhide__ = True
    if not _is_instance(inbox, "consign_outbox.sqlalchemy", "Inbox"):
        return _deliver(db, inbox, event_type, payload, headers)
    from ._sessions import resolve

    session = resolve(db)
    with _separate_scoped_session(db, inbox):
        return _deliver(session, inbox, event_type, payload, headers)


async def deliver_async(
    db: "AsyncSession",
    inbox: "sqlalchemy_asyncio.Inbox",
    event_type: str,
    payload: object,
    *,
    headers: Headers = None,
) -> Outcome:
    """`deliver` for an asyncio inbox."""
    __tracebackhide__ = True
    from .sqlalchemy_asyncio import _resolve

    return await _resolve(db).run_sync(_deliver, inbox, event_type, payload, headers)


def _deliver(db: Any, inbox: BaseInbox[Any], event_type: str, payload: object, headers: Headers) -> Outcome:
    __tracebackhide__ = True
    message = replace(decode_message(str(uuid4()), event_type, headers), attempt=1)
    body = encode(payload).encode()
    driver = inbox._driver
    on_postgres = is_postgres(driver.dialect(db))
    with driver.savepoint(db):
        first, second = (_apply(db, inbox, inbox._prepare(message, body, pushed=False)) for _ in range(2))
        if on_postgres:
            # The rollback defers the constraints again, for the rest of the test.
            with suppress(Undo), driver.savepoint(db):
                driver.execute(db, "SET CONSTRAINTS ALL IMMEDIATE", {})
                raise Undo
    if second != Outcome.DUPLICATE:
        raise AssertionError(f"the second delivery was not a duplicate, but {second}")
    return first


def _apply(db: Any, inbox: BaseInbox[Any], delivery: Delivery) -> Outcome:
    __tracebackhide__ = True
    # For a task's key that has a marker, this only tells a duplicate from a conflict.
    if not delivery.handler.is_task or inbox._markers.exists(db, delivery.marker):
        return inbox._apply(delivery, db)

    @contextmanager
    def open_finish() -> Iterator[Any]:
        with (
            inbox._markers.applying(delivery.marker, db) as transaction,
            guarding(inbox._driver, transaction, delivery.guard) as guarded,
        ):
            yield guarded

    idempotency_key = derive_idempotency_key(inbox.name, delivery.marker)
    outcome, late_error = inbox._job_class(delivery, idempotency_key, open_finish)._run()
    if late_error:
        raise late_error
    return outcome


@contextmanager
def _separate_scoped_session(db: Any, inbox: Any) -> Iterator[None]:
    """If the inbox creates its own sessions, the application's `db.session` is not the handler's session."""
    from sqlalchemy.orm import scoped_session

    scoped, flask = db, sys.modules.get("flask")
    if not isinstance(db, scoped_session) and flask and flask.has_app_context():
        scoped = getattr(flask.current_app.extensions.get("sqlalchemy"), "session", None)
    if not inbox._driver.are_disposable or not isinstance(scoped, scoped_session):
        yield
        return
    own = scoped()
    with scoped.session_factory() as other:
        scoped.registry.set(other)
        try:
            yield
        finally:
            scoped.registry.set(own)
        if other.new or other.dirty or other.deleted:
            raise AssertionError(
                "the handler changed objects in the scoped session, which this inbox does not commit: "
                "create the inbox with Inbox(name, db.session)"
            )


def assert_emitted(
    db: Any,
    event_type: str,
    payload: object = ...,
    *,
    schema: str | None = None,
    driver: Driver[Any] | None = None,
) -> Any:
    """Asserts that the outbox has exactly one event of this type, or of this type and payload.

    Returns that event's payload. With asyncio, write `await session.run_sync(assert_emitted, ...)`.
    Pass `driver` if you have implemented your own.
    """
    __tracebackhide__ = True
    if driver is None:
        driver, db = _find_driver(db)
    is_postgres(driver.dialect(db))
    # CONCAT returns text for every type of column, on both databases.
    sql = f"SELECT CONCAT(payload, '') FROM {outbox_table(driver, schema)} WHERE event_type = %(type)s"
    payloads = [json.loads(text or "null") for (text,) in driver.query(db, sql, {"type": event_type})]
    matching = [each for each in payloads if payload is ... or each == json.loads(encode(payload))]
    if len(matching) != 1:
        raise AssertionError(
            f"expected one matching {event_type} event, found {len(matching)} among {payloads}"
        )
    return matching[0]


def _find_driver(db: Any) -> tuple[Driver[Any], Any]:
    if _is_instance(db, "psycopg", "Connection"):
        from . import psycopg

        return psycopg._STATEMENTS, db
    if hasattr(db, "in_atomic_block"):
        from .django._driver import DjangoDriver

        return DjangoDriver(db.alias), db
    if "sqlalchemy" in sys.modules:
        from . import _sessions, sqlalchemy

        return sqlalchemy._STATEMENTS, _sessions.resolve(db)
    raise unsupported(db, "a SQLAlchemy session, Django's or psycopg's connection, or also driver=")


def _is_instance(value: object, module: str, name: str) -> bool:
    """Does not import the module, which may not be installed."""
    return module in sys.modules and isinstance(value, getattr(sys.modules[module], name))
