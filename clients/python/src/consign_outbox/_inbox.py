"""The marker protocol: the marker and the handler's change commit in one transaction."""

import codecs
import inspect
import json
import logging
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Any, Generic, Literal, TypeVar

from ._errors import UNIQUE_VIOLATIONS, database_code, is_refusal
from ._event import PAYLOAD_BYTES_MAX, qualify
from ._identity import Identity
from ._result import Outcome, Reject, Result

# consign's own marker for a pushed message has the consumer's name. Under that name, the handler would take
# every request for a duplicate.
PUSHED_SUFFIX = ":pushed"
NAME_CHARACTERS_MAX = 64 - len(PUSHED_SUFFIX)
MESSAGE_ID_BYTES_MAX = 255
FAILURES_MAX = 5
FAILING_KEYS_MAX = 1000

Handler = TypeVar("Handler", bound=Callable[..., object])
Transaction = TypeVar("Transaction")
Rows = Sequence[Sequence[Any]]
# A message's id or type. Clients return bytes for Kafka's headers, and pika for text that is not UTF-8.
Label = str | bytes | None

log = logging.getLogger("consign_outbox")


@dataclass
class Delivery:
    """A valid message, and how far its transaction has come."""

    handler: Callable[..., Any]
    payload: object
    marker: dict[str, str | None]
    phase: Literal["marker", "handler", "commit"] = "marker"

    def found_marker(self, error: Exception) -> bool:
        return self.phase == "marker" and database_code(error) in UNIQUE_VIOLATIONS

    def compare(self, markers: Rows) -> Result:
        if not markers:
            return Result(Outcome.FAILED, "the marker was deleted while it was being read")
        if self.marker["fingerprint"] in (None, markers[0][0]):
            return Result(Outcome.DUPLICATE)
        reason = "the business key was already applied with other content"
        return Result(Outcome.CONFLICT, reason, Reject(reason))


class BaseInbox:
    """The handlers and the decisions, which are the same with and without asyncio."""

    def __init__(self, name: str, schema: str | None) -> None:
        if not 0 < len(name) <= NAME_CHARACTERS_MAX:
            raise ValueError(f"the consumer's name must have 1 to {NAME_CHARACTERS_MAX} characters")
        self.name = name
        table = qualify(schema, "consumed_operation")
        self._insert_marker = (
            f"INSERT INTO {table} (consumer_name, business_key, event_id, fingerprint) "
            "VALUES (:name, :key, :event_id, :fingerprint)"
        )
        self._select_marker = (
            f"SELECT fingerprint FROM {table} WHERE consumer_name = :name AND business_key = :key"
        )
        self._handlers: dict[str, tuple[Callable[..., Any], Identity, Callable[[bytes], object]]] = {}
        self._failures: dict[str | None, int] = {}
        self._failures_lock = threading.Lock()

    def handler(
        self,
        event_type: str,
        *,
        key: str = "{event_id}",
        fingerprint: Sequence[str] | None = None,
        bind: Mapping[str, str] | None = None,
        parse: Callable[[bytes], object] = json.loads,
    ) -> Callable[[Handler], Handler]:
        """Registers the decorated function for one event type. It must not commit or roll back.

        Args:
            key: The template of the business key, such as "order:{order_id}:paid". A name is a top-level
                field of the payload, a name in `bind`, `event_id` or `event_type`.
            fingerprint: The names whose values a duplicate must share. Default: the whole payload.
            bind: JSON pointers for other names, such as {"user_id": "/user/id"}.
            parse: Turns the body into the handler's argument. If it raises, the message is rejected.
        """
        identity = Identity(key, fingerprint, bind or {})

        def register(function: Handler) -> Handler:
            if event_type in self._handlers:
                raise ValueError(f"consumer {self.name!r} already has a handler for {event_type!r}")
            self._handlers[event_type] = (function, identity, parse)
            return function

        return register

    def _prepare(self, message_id: Label, event_type: Label, body: bytes, pushed: bool) -> Delivery:
        message_id, event_type = _decode(message_id), _decode(event_type)
        if event_type is None or event_type not in self._handlers:
            raise Reject(f"there is no handler for the event type {event_type!r:.80}")
        if len(body) > PAYLOAD_BYTES_MAX:
            raise Reject(f"the payload has {len(body)} bytes, but the limit is {PAYLOAD_BYTES_MAX}")
        if message_id and (len(message_id.encode()) > MESSAGE_ID_BYTES_MAX or "\0" in message_id):
            raise Reject(f"the message id is not text of up to {MESSAGE_ID_BYTES_MAX} bytes without NUL")
        function, identity, parse = self._handlers[event_type]
        body = body.removeprefix(codecs.BOM_UTF8)
        key, fingerprint = identity.of(message_id, event_type, body)
        try:
            payload = parse(body)
        except Reject:
            raise
        except Exception as error:
            raise Reject(f"the payload is invalid for the handler ({type(error).__name__})") from error
        name = self.name + PUSHED_SUFFIX if pushed else self.name
        marker = {"name": name, "key": key, "event_id": message_id, "fingerprint": fingerprint}
        return Delivery(function, payload, marker)

    def _judge(self, delivery: Delivery | None, error: Exception, pushed: bool) -> Result:
        if isinstance(error, Reject):
            return Result(Outcome.REJECTED, str(error), error)
        code = None if isinstance(error, BrokenTransactionError) else database_code(error)
        if code and delivery and delivery.phase != "marker" and is_refusal(code):
            return Result(Outcome.REJECTED, f"the database refused the change (error {code})", error)
        if code or not delivery or delivery.phase != "handler":
            return Result(Outcome.FAILED, f"the transaction failed ({code or type(error).__name__})", error)
        reason = f"the handler failed ({type(error).__name__})"
        # consign counts the attempts of a pushed message.
        if not pushed and self._count_failure(delivery.marker["key"]) >= FAILURES_MAX:
            return Result(Outcome.REJECTED, f"{reason} {FAILURES_MAX} times", error)
        return Result(Outcome.FAILED, reason, error)

    def _count_failure(self, key: str | None) -> int:
        with self._failures_lock:
            count = self._failures[key] = self._failures.pop(key, 0) + 1
            if len(self._failures) > FAILING_KEYS_MAX:
                del self._failures[next(iter(self._failures))]
            return count

    def _finish(self, message_id: Label, delivery: Delivery | None, result: Result) -> Result:
        if delivery and result.action != "retry":
            with self._failures_lock:
                self._failures.pop(delivery.marker["key"], None)
        if result.action != "ack":
            line = "consumer %r: %s message %.80r: %s"
            log.warning(line, self.name, result.action, message_id, result.reason, exc_info=result.error)
        return result


class BrokenTransactionError(Exception):
    """The handler returned, but its transaction can no longer commit the marker."""

    def __init__(self) -> None:
        super().__init__(
            "the transaction ended inside the handler: do not roll back or hide a database error"
        )


class SyncInbox(BaseInbox, ABC, Generic[Transaction]):
    def handle(self, message_id: Label, event_type: Label, body: bytes) -> Result:
        """Applies a message from your own broker loop. `Result.action` says what to do with the message."""
        return self._handle(message_id, event_type, body, pushed=False)

    def _handle(self, message_id: Label, event_type: Label, body: bytes, pushed: bool = True) -> Result:
        delivery = None
        try:
            delivery = self._prepare(message_id, event_type, body, pushed)
            result = self._apply(delivery)
        except Exception as error:
            result = self._judge(delivery, error, pushed)
        return self._finish(message_id, delivery, result)

    def _apply(self, delivery: Delivery, within: Transaction | None = None) -> Result:
        try:
            with self._begin(within) as transaction:
                self._execute(transaction, self._insert_marker, delivery.marker)
                delivery.phase = "handler"
                self._call(transaction, delivery)
                self._check_marker(transaction, delivery)
                delivery.phase = "commit"
        except Exception as error:
            if not delivery.found_marker(error):
                raise
        else:
            return Result(Outcome.APPLIED)
        with self._begin(within) as transaction:
            return delivery.compare(self._execute(transaction, self._select_marker, delivery.marker))

    def _check_marker(self, transaction: Transaction, delivery: Delivery) -> None:
        # After an error that the handler caught, COMMIT can report success for a rolled-back transaction.
        try:
            markers = self._execute(transaction, self._select_marker, delivery.marker)
        except Exception as error:
            raise BrokenTransactionError from error
        if not markers:
            raise BrokenTransactionError

    @abstractmethod
    def _begin(self, within: Transaction | None) -> AbstractContextManager[Transaction]:
        """Opens a transaction, or a savepoint within a test's transaction."""

    @abstractmethod
    def _execute(self, transaction: Transaction, sql: str, values: Mapping[str, object]) -> Rows: ...

    @abstractmethod
    def _call(self, transaction: Transaction, delivery: Delivery) -> None: ...


def _decode(label: Label) -> str | None:
    try:
        return (label.encode() if isinstance(label, str) else label or b"").decode() or None
    except UnicodeError as error:
        raise Reject("the message's id or type is not UTF-8") from error


def call_sync(handler: Callable[..., object], *arguments: object) -> None:
    returned = handler(*arguments)
    if inspect.isawaitable(returned) or inspect.isgenerator(returned):  # the handler's body has not run
        raise TypeError("the handler must be a plain function: for `async def`, use sqlalchemy_asyncio.Inbox")
