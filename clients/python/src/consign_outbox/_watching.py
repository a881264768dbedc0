"""Shows a handler's statements and commits on a SQLAlchemy session to its guard.

Adding and removing a listener costs about as much as a statement. So all sessions share their listeners, and
a connection keeps its own until it returns to the pool. The listeners do nothing unless a handler is running.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from weakref import WeakKeyDictionary

from sqlalchemy import Connection, event
from sqlalchemy.orm import Session, SessionTransaction

from ._driver import Guard
from ._pgpool import STAY_ON_PRIMARY, leaves_primary


@dataclass(eq=False)
class _Watch:
    guard: Guard
    # The marker's connection, and the savepoint that surrounds the handler.
    connection: Connection
    savepoint: SessionTransaction | None
    targets: list[Session | Connection] = field(default_factory=list)


# A target has several watches while a handler calls `once`.
_watches: WeakKeyDictionary[Session | Connection, list[_Watch]] = WeakKeyDictionary()


@contextmanager
def watching(session: Session, connection: Connection, guard: Guard) -> Iterator[None]:
    watch = _Watch(guard, connection, session.get_nested_transaction())
    try:
        _add(watch, session)
        _add(watch, connection)
        yield
    finally:
        for target in watch.targets:
            _watches[target].remove(watch)


def _add(watch: _Watch, target: Session | Connection) -> None:
    if isinstance(target, Connection) and target not in _watches:
        event.listen(target, "commit", _commit)
        event.listen(target, "before_cursor_execute", _before_statement)
        event.listen(target, "after_cursor_execute", _after_statement)
    if target not in watch.targets:
        _watches.setdefault(target, []).append(watch)
        watch.targets.append(target)


@event.listens_for(Session, "after_begin")
def _after_begin(session: Session, _: SessionTransaction, connection: Connection) -> None:
    for watch in _watches.get(session, ()):
        _add(watch, connection)


@event.listens_for(Session, "before_commit")
def _before_commit(session: Session) -> None:
    for watch in _watches.get(session, ()):
        if session.get_nested_transaction() is watch.savepoint:
            watch.guard.refuse("Session.commit()")


def _commit(connection: Connection) -> None:
    for watch in _watches[connection]:
        if connection is watch.connection:
            # After a failed commit, SQLAlchemy returns the connection to the pool without a ROLLBACK.
            connection.connection.rollback()
            watch.guard.refuse("Connection.commit()")


def _before_statement(connection: Connection, _: object, sql: str, *__: object) -> None:
    for watch in _watches[connection]:
        if connection is watch.connection:
            watch.guard.check(sql)
        else:
            watch.guard.check_other(str(connection.engine.url.database), sql)


def _after_statement(connection: Connection, _: object, sql: str, *__: object) -> None:
    if _watches[connection] and leaves_primary(sql, connection.dialect.name):
        connection.exec_driver_sql(STAY_ON_PRIMARY)
    for watch in _watches[connection]:
        if connection is watch.connection:
            watch.guard._begin_idle()
