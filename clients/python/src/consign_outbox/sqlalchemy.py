"""Events and handlers on SQLAlchemy, including Flask-SQLAlchemy."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Unpack, cast

from sqlalchemy import Connection, Engine
from sqlalchemy.orm import Session, scoped_session, sessionmaker

from . import driver
from ._cancel import cancel_event
from ._driver import is_postgres
from ._errors import unsupported
from ._event import Event, EventOptions, insert_event, insert_events
from ._inbox import InboxOptions
from ._sessions import SessionDriver, expect_commit, resolve

__all__ = ["Inbox", "cancel", "emit", "emit_many"]

# Runs statements in the caller's transaction, and never opens one.
_STATEMENTS = SessionDriver(Session)


def emit(
    db: Session | scoped_session[Any] | Connection,
    event_type: str,
    payload: object,
    **options: Unpack[EventOptions],
) -> str:
    """Writes an event with a JSON payload in the transaction of `db`, and returns the event's id.

    The caller commits. If `db` is closed without a commit or a rollback, the lost event is logged.
    """
    db = _flush(db)
    event_id = insert_event(_STATEMENTS, cast(Session, db), event_type, payload, options)
    expect_commit(db, f"the event {event_id} ({event_type})")
    return event_id


def emit_many(
    db: Session | scoped_session[Any] | Connection, events: Iterable[Event], *, schema: str | None = None
) -> list[str]:
    """Like `emit` for many events, which it writes in their order with few statements. Returns their ids."""
    events = list(events)  # a generator may change the session
    db = _flush(db)
    ids = insert_events(_STATEMENTS, cast(Session, db), events, schema)
    if ids:
        expect_commit(db, f"the event {ids[0]} and the others of its emit_many()")
    return ids


def _flush(db: Session | scoped_session[Any] | Connection) -> Session | Connection:
    db = resolve(db)
    # SQLAlchemy refuses a flush inside its flush events, such as `after_flush`.
    if isinstance(db, Session) and not getattr(db, "_flushing", False):
        db.flush()  # the row locks of the business change then order an aggregate's events
    return db


def cancel(
    db: Session | scoped_session[Any] | Connection, event_id: str, *, schema: str | None = None
) -> bool:
    """Cancels a scheduled event and frees its id, in the transaction of `db`, which the caller commits.

    Returns false if that is too late, because the event is due or has been tried, or if the id is unknown.
    """
    db = resolve(db)
    is_cancelled = cancel_event(_STATEMENTS, cast(Session, db), event_id, schema)
    if is_cancelled:
        expect_commit(db, f"the cancellation of the event {event_id}")
    return is_cancelled


class Inbox(driver.Inbox[Session]):
    """An idempotent consumer, whose handlers take a `Session` and the payload.

    `name` is that of the `[[consumer]]` in consign's config. With a `scoped_session`, such as `db.session` of
    Flask-SQLAlchemy, handlers run in its current session. Any other function must return a new session.
    """

    def __init__(
        self, name: str, sessions: Engine | Callable[[], Session], **options: Unpack[InboxOptions]
    ) -> None:
        sessions = sessionmaker(sessions) if isinstance(sessions, Engine) else sessions
        if isinstance(sessions, sessionmaker) and (bind := sessions.kw.get("bind")):
            is_postgres(bind.dialect.name)
        if not callable(sessions):
            raise unsupported(sessions, "SQLAlchemy's Engine, sessionmaker or scoped_session")
        super().__init__(
            name, SessionDriver(sessions, are_disposable=isinstance(sessions, sessionmaker)), **options
        )

    def once(
        self,
        key: str,
        work: Callable[[Session], object],
        *,
        values: Mapping[str, object] | None = None,
        event_id: str | None = None,
        within: Session | scoped_session[Any] | None = None,
    ) -> bool:
        """Runs `work` and returns true, unless the business key has been applied.

        The work runs in a savepoint of `within`, which you commit, or else in a transaction of its own.
        Without `within`, an open transaction of the framework is an error.

        Raises the work's error, `Conflict` if the key was applied with other `values`, or `PartlyApplied`.
        """
        joined = None if within is None else resolve(within)
        if isinstance(joined, Connection):
            raise unsupported(joined, "Session(connection)")
        has_run = self._once(key, work, values, event_id, joined)
        if has_run and joined is not None:
            expect_commit(joined, f"the work of once({key!r})")
        return has_run
