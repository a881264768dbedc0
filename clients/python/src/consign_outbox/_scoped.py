"""Refuses a handler's writes through another session of the inbox's `scoped_session`.

The registry gives a child task, or a nested application context of Flask, a new session under the same name.
Its changes would not commit with the marker.
"""

import functools
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field

from sqlalchemy import Connection, event
from sqlalchemy.orm import Session, SessionTransaction

from ._driver import Guard, is_write

_REASON = (
    "this task or application context has another session than the handler, and its changes would not commit "
    "with the marker: pass the handler's session to it, and run the steps one after the other"
)


@dataclass
class _Watch:
    session: Session
    registered: Callable[[], Session | None]
    """Returns the registry's session for the calling code, without creating one."""
    guard: Guard
    others: list[Session] = field(default_factory=list)
    is_running: bool = True


_current: ContextVar[_Watch | None] = ContextVar("consign_outbox.scoped", default=None)


@contextmanager
def refusing_other_sessions(
    session: Session, registered: Callable[[], Session | None], guard: Guard
) -> Iterator[None]:
    _listen()
    watch = _Watch(session, registered, guard)
    token = _current.set(watch)
    try:
        yield
        if any(other.dirty or other.deleted for other in watch.others):
            guard.fail(_REASON)
    finally:
        watch.is_running = False
        _current.reset(token)


@functools.cache
def _listen() -> None:
    event.listen(Session, "before_attach", _before_attach)
    event.listen(Session, "after_begin", _after_begin)


def _watch_of(other: Session) -> _Watch | None:
    watch = _current.get()
    if watch and watch.is_running and other is not watch.session and other is watch.registered():
        return watch
    return None


def _before_attach(session: Session, _: object) -> None:
    if watch := _watch_of(session):
        watch.guard.fail(_REASON)


def _after_begin(session: Session, _: SessionTransaction, connection: Connection) -> None:
    if not (watch := _watch_of(session)):
        return

    def before_statement(_: Connection, __: object, sql: str, *___: object) -> None:
        if watch.is_running and is_write(sql):
            watch.guard.fail(_REASON)

    watch.others.append(session)
    event.listen(connection, "before_cursor_execute", before_statement)
