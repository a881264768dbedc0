"""Test helpers. They need consign's tables in a test database, but no broker and no consign process.

`db` is the test's SQLAlchemy session, or `django.db.connection`. The helpers work inside its transaction and
commit nothing, so that the test can roll back.
"""

import json
from typing import TYPE_CHECKING, Any
from uuid import uuid4

from ._event import encode, qualify
from ._inbox import SyncInbox
from ._result import Outcome, Result

if TYPE_CHECKING:
    from sqlalchemy.ext.asyncio import AsyncSession

    from . import sqlalchemy_asyncio

__all__ = ["assert_emitted", "deliver", "deliver_async"]


def deliver(db: Any, inbox: SyncInbox[Any], event_type: str, payload: object) -> Outcome:
    """Delivers a new message twice, as a broker may, and returns the first outcome: applied or duplicate.

    Raises the handler's exception, or `Reject` for an invalid message or a conflict.
    """
    __tracebackhide__ = True
    message = (str(uuid4()), event_type, encode(payload).encode())
    return _check([inbox._apply(inbox._prepare(*message, pushed=False), db) for _ in range(2)])


async def deliver_async(
    db: "AsyncSession", inbox: "sqlalchemy_asyncio.Inbox", event_type: str, payload: object
) -> Outcome:
    """`deliver` for an asyncio inbox."""
    __tracebackhide__ = True
    message = (str(uuid4()), event_type, encode(payload).encode())
    return _check([await inbox._apply(inbox._prepare(*message, pushed=False), db) for _ in range(2)])


def _check(results: list[Result]) -> Outcome:
    first, second = results
    if first.error:
        raise first.error
    if second.outcome != Outcome.DUPLICATE:
        raise AssertionError(f"the second delivery was not a duplicate, but {second.outcome}")
    return first.outcome


def assert_emitted(db: Any, event_type: str, payload: object = ..., *, schema: str | None = None) -> Any:
    """Asserts that the outbox has exactly one event of this type, or of this type and payload.

    Returns that event's payload. With asyncio, write `await session.run_sync(assert_emitted, ...)`.
    """
    __tracebackhide__ = True
    # CONCAT returns text for every type of column, on both databases.
    sql = f"SELECT CONCAT(payload, '') FROM {qualify(schema, 'outbox_event')} WHERE event_type = :event_type"
    if hasattr(db, "cursor"):
        from . import django

        rows = django._execute(db, sql, {"event_type": event_type})
    else:
        from . import sqlalchemy

        rows = sqlalchemy._execute(db, sql, {"event_type": event_type})
    payloads = [json.loads(text or "null") for (text,) in rows]
    matching = [each for each in payloads if payload is ... or each == json.loads(encode(payload))]
    if len(matching) != 1:
        raise AssertionError(
            f"expected one matching {event_type} event, found {len(matching)} among {payloads}"
        )
    return matching[0]
