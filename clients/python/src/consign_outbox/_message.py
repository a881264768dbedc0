"""What a handler can know about its message, besides the payload."""

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

from ._result import Reject

# A message's id or type. Clients return bytes for Kafka's headers, and pika for text that is not UTF-8.
Label = str | bytes | None
# Kafka's clients return headers as pairs.
Headers = Mapping[str, Any] | Iterable[tuple[str, Any]] | None


@dataclass(frozen=True)
class Message:
    id: str | None
    """The same for every retry, so it can be the idempotency key of a call to another service."""
    type: str
    headers: Mapping[str, str]
    """The names are in lower case. A pushed message has those of its event, and none of its HTTP request."""
    attempt: int | None = None
    """The number of this run in a task or a limited handler, and otherwise consign's attempt. Both count from
    1. It is None in `handle`."""


_current: ContextVar[Message] = ContextVar("consign_outbox.message")


def current_message() -> Message:
    """Returns the message of the running handler."""
    try:
        return _current.get()
    except LookupError:
        raise RuntimeError("there is no current message: call current_message() inside a handler") from None


@contextmanager
def handling(message: Message) -> Iterator[None]:
    token = _current.set(message)
    try:
        yield
    finally:
        _current.reset(token)


def decode_message(message_id: Label, event_type: Label, headers: Headers, pushed: bool = False) -> Message:
    texts = {
        _as_text(name).lower(): _as_text(value)
        for name, value in dict(headers or ()).items()
        if value is not None
    }
    attempt = read_number(texts, "consign-attempt") if pushed else None
    return Message(_decode(message_id) or None, _decode(event_type), texts, attempt)


def read_number(headers: Mapping[str, str], name: str) -> int | None:
    stated = headers.get(name, "")
    return int(stated) if re.fullmatch("[0-9]{1,18}", stated) else None


def _as_text(value: object) -> str:
    return value.decode(errors="replace") if isinstance(value, bytes) else str(value)


def _decode(label: Label) -> str:
    try:
        return (label.encode() if isinstance(label, str) else label or b"").decode()
    except UnicodeError as error:
        raise Reject("the message's id or type is not UTF-8") from error
