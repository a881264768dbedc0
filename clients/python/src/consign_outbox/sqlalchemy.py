"""Events and handlers on SQLAlchemy."""

import asyncio
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Unpack

from sqlalchemy import Connection, Engine, event, text
from sqlalchemy.orm import Session, scoped_session, sessionmaker

from ._event import EventOptions, build_insert
from ._http import AsgiApp, WsgiApp
from ._inbox import Delivery, Rows, SyncInbox, call_sync

__all__ = ["Inbox", "emit"]


def emit(
    db: Session | scoped_session[Session] | Connection,
    event_type: str,
    payload: object,
    **options: Unpack[EventOptions],
) -> str:
    """Writes an event with a JSON payload in the transaction of `db`, and returns the event's id."""
    sql, row = build_insert(event_type, payload, **options)
    if not isinstance(db, Connection):
        db.flush()  # the row locks of the business change then order an aggregate's events
    _execute(db, sql, row)
    return str(row["event_id"])


class Inbox(SyncInbox[Session]):
    """An idempotent consumer, whose handlers take a `Session` and the payload.

    `name` is that of the `[[consumer]]` in consign's config. `sessions` must return a new session each time.
    """

    def __init__(
        self, name: str, sessions: Engine | Callable[[], Session], *, schema: str | None = None
    ) -> None:
        super().__init__(name, schema)
        self._sessions = sessionmaker(sessions) if isinstance(sessions, Engine) else sessions

    def wsgi(self, secret: str) -> WsgiApp:
        """Returns a WSGI application for the messages that consign pushes."""
        return WsgiApp(secret, self._handle)

    def asgi(self, secret: str) -> AsgiApp:
        """Returns an ASGI application for those messages. Handlers run in the event loop's executor."""
        return AsgiApp(secret, lambda *message: asyncio.to_thread(self._handle, *message))

    @contextmanager
    def _begin(self, within: Session | None) -> Iterator[Session]:
        if within is not None:
            with within.begin_nested():
                yield within
        else:
            with self._sessions() as session, session.begin():
                yield session

    def _execute(self, transaction: Session, sql: str, values: Mapping[str, object]) -> Rows:
        return _execute(transaction, sql, values)

    def _call(self, transaction: Session, delivery: Delivery) -> None:
        with _refusing_commits(transaction):
            call_sync(delivery.handler, transaction, delivery.payload)
        transaction.flush()


def _execute(
    db: Session | scoped_session[Session] | Connection, sql: str, values: Mapping[str, object]
) -> Rows:
    connection = db if isinstance(db, Connection) else db.connection()
    driver = connection.connection.dbapi_connection
    if driver is not None and connection.dialect.detect_autocommit_setting(driver):
        raise RuntimeError("the connection has no transaction: use an isolation level other than AUTOCOMMIT")
    result = connection.execute(text(sql), values)
    return result.all() if result.returns_rows else []


@contextmanager
def _refusing_commits(session: Session) -> Iterator[None]:
    """A commit would store the marker with only a part of the handler's change."""
    outermost = session.get_nested_transaction()

    def refuse(_: Session) -> None:
        if session.get_nested_transaction() is outermost:
            raise RuntimeError("a handler must not commit: the inbox commits when the handler returns")

    event.listen(session, "before_commit", refuse)
    try:
        yield
    finally:
        event.remove(session, "before_commit", refuse)
