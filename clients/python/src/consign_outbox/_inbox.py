"""An inbox's handlers, and the result of each delivery."""

import codecs
import hashlib
import inspect
import json
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from contextvars import copy_context
from dataclasses import dataclass
from typing import Any, Generic, Literal, NoReturn, TypedDict, TypeVar, Unpack

from ._callers import Callers
from ._driver import Driver, Guard, Transaction
from ._duration import Duration, seconds
from ._errors import database_code
from ._event import PAYLOAD_BYTES_MAX, encode
from ._failures import Failures
from ._identity import KEY_CHARACTERS_MAX, Identity, fingerprint_of, with_outbox
from ._lock_wait import LOCKED, MarkerLockedError
from ._log import Warnings, log
from ._markers import PUSHED_SUFFIX, Isolation, Marker, Markers, partly_applied
from ._message import Headers, Label, Message, decode_message, handling
from ._result import Conflict, Outcome, PartlyApplied, Reject, Result, RetryLater
from ._worker.options import Invocation, WorkerOptions, exiting_on_error, parse_command_line
from ._worker.probe import finds_probe
from ._worker.store import find_store
from ._worker.supervisor import Supervisor

NAME_CHARACTERS_MAX = 64 - len(PUSHED_SUFFIX)
MESSAGE_ID_BYTES_MAX = 255
UNREADABLE = "the message cannot be read"

Handler = TypeVar("Handler", bound=Callable[..., object])


class InboxOptions(TypedDict, total=False):
    schema: str | None
    """The schema of consign's tables, if it is not the connection's default."""
    isolation: Isolation | None
    """The isolation level of the inbox's own transactions. Default: that of the connection."""
    joins: Literal["explicit"]
    """Has no effect: `once` joins only the transaction that you pass in `within`."""
    attempts_max: int
    """The number of failures after which `handle` rejects a message. Default: 8."""
    retry_delay: Duration
    """The wait after the first failure, which doubles with each further one. Default: 1 second."""
    retry_delay_max: Duration
    """Default: 30 seconds."""
    skip_unknown_types: bool
    """Acknowledges a message whose type has no handler. By default, such a message fails."""
    around: Callable[[Message], AbstractContextManager[object]]
    """Surrounds each attempt, before the inbox takes a connection, for example to select a tenant's database.
    The handler's errors do not reach it. `once` and the test helpers do not call it."""


class UnknownTypeError(LookupError):
    """A failure and no rejection, because a producer may be deployed before the handler."""


@dataclass(frozen=True)
class Registration:
    function: Callable[..., Any]
    identity: Identity
    parse: Callable[[bytes], object]
    shared_key: bool
    # The fingerprint's names, unless a payload may lack all of them.
    expected_names: Sequence[str] | None
    outside_transaction: bool


@dataclass(frozen=True)
class Delivery:
    """A valid message."""

    message: Message
    handler: Registration
    payload: object
    marker: Marker


class BaseInbox(Generic[Transaction]):
    """The asyncio inbox runs this synchronous code in a greenlet, as SQLAlchemy runs its own."""

    def __init__(self, name: str, driver: Driver[Transaction], **options: Unpack[InboxOptions]) -> None:
        if unknown := options.keys() - InboxOptions.__optional_keys__:
            raise TypeError(f"Inbox() got an unexpected keyword argument {min(unknown)!r}")
        if not 0 < len(name) <= NAME_CHARACTERS_MAX:
            raise ValueError(f"the consumer's name must have 1 to {NAME_CHARACTERS_MAX} characters")
        if (joins := options.get("joins", "explicit")) != "explicit":
            raise ValueError(f"invalid joins {joins!r}: remove the option, and pass within= to once()")
        self.name = name
        self._driver = driver
        self._warnings = Warnings()
        self._callers = Callers()
        self._schema = options.get("schema")
        self._markers = Markers(driver, self._schema, options.get("isolation"), self._warnings)
        self._failures = Failures(
            options.get("attempts_max", 8),
            seconds("retry_delay", options.get("retry_delay", 1)),
            seconds("retry_delay_max", options.get("retry_delay_max", 30)),
        )
        self._skips_unknown_types = options.get("skip_unknown_types", False)
        self._around = options.get("around", lambda _: nullcontext())
        # The hook may select a tenant's database, which need not be that of the outbox.
        self._has_one_database = "around" not in options
        self._handlers: dict[str, Registration] = {}

    def handler(
        self,
        event_type: str,
        *,
        key: str = "{event_id}",
        fingerprint: Sequence[str] | None = None,
        bind: Mapping[str, str] | None = None,
        parse: Callable[[bytes], object] = json.loads,
        shared_key: bool = False,
        optional_fingerprint: bool = False,
        outside_transaction: bool = False,
    ) -> Callable[[Handler], Handler]:
        """Registers the decorated function for one event type. It must not commit or roll back.

        Args:
            key: The template of the business key, such as "order:{order_id}:paid". A name is a top-level
                field of the payload, a name in `bind`, `event_id` or `event_type`.
            fingerprint: The names whose values a duplicate must share. Default: the whole payload.
            bind: JSON pointers for other names, such as {"user_id": "/user/id"}.
            parse: Turns the body into the handler's argument. If it raises, the message is rejected.
            shared_key: Another type has the same key on purpose, so only one of them takes effect.
            optional_fingerprint: A payload may have none of the fingerprint's names.
            outside_transaction: The handler works outside its transaction on purpose, such as in another
                database. A retry repeats that work.
        """
        identity = Identity(key, fingerprint, bind or {})
        expected_names = None if optional_fingerprint else fingerprint

        def register(function: Handler) -> Handler:
            if event_type in self._handlers:
                raise ValueError(f"consumer {self.name!r} already has a handler for {event_type!r}")
            for other_type, other in self._handlers.items():
                if identity.collides_with(other.identity) and not (shared_key or other.shared_key):
                    raise ValueError(
                        f"consumer {self.name!r}: {other_type!r} and {event_type!r} can have the same key "
                        f"{key!r}, so a message of one type would hide that of the other: "
                        "name the operation in each key, or pass shared_key=True"
                    )
            self._handlers[event_type] = Registration(
                function, identity, parse, shared_key, expected_names, outside_transaction
            )
            return function

        return register

    def _handle(
        self, message_id: Label, event_type: Label, body: bytes, headers: Headers, pushed: bool = True
    ) -> Result:
        try:
            message = decode_message(message_id, event_type, headers)
        except Exception as error:
            result = self._judge_uncounted(error, UNREADABLE)
        else:
            result = self._deliver_in_hook(message, body or b"", pushed)  # a Kafka tombstone's body is None
        if result.action != "ack":
            line = "consumer %r: %s message %.80r: %s"
            log.warning(line, self.name, result.action, message_id, result.reason, exc_info=result.error)
        return result

    def _deliver_in_hook(self, message: Message, body: bytes, pushed: bool) -> Result:
        is_skipped = self._skips_unknown_types and message.type not in self._handlers
        try:
            with nullcontext() if is_skipped else self._around(message):
                try:
                    result = self._deliver(message, body, pushed)
                except Exception as error:
                    result = self._judge_uncounted(error, UNREADABLE)
        except Exception as error:
            return self._judge_uncounted(error, "the around hook failed")
        return result

    def _judge_uncounted(self, error: Exception, reason: str) -> Result:
        """Returns the result of an error outside the transaction."""
        if isinstance(error, Reject):
            return _rejection(error)
        delay = error.seconds if isinstance(error, RetryLater) else self._failures.first_delay
        return Result(Outcome.FAILED, f"{reason} ({type(error).__name__})", error, delay)

    def _deliver(self, message: Message, body: bytes, pushed: bool) -> Result:
        try:
            delivery = self._prepare(message, body, pushed)
        except UnknownTypeError as error:
            if self._skips_unknown_types:
                return Result(Outcome.APPLIED, f"skipped: {error}")
            key = message.id or hashlib.sha256(body).hexdigest()
            result = self._count(message.type, key, error, str(error), pushed)
        else:
            key = delivery.marker.key
            try:
                result = Result(self._apply(delivery))
            except (Conflict, PartlyApplied) as error:
                result = _rejection(error)
            except MarkerLockedError as error:
                result = Result(Outcome.FAILED, LOCKED, error, error.seconds)
            except Exception as error:
                result = self._judge(delivery, error, pushed)
        if result.action != "retry":
            self._failures.settle(message.type, key, is_applied=result.outcome == Outcome.APPLIED)
        return result

    def _prepare(self, message: Message, body: bytes, pushed: bool) -> Delivery:
        handler = self._handlers.get(message.type)
        if handler is None:
            raise UnknownTypeError(f"there is no handler for the event type {message.type!r:.80}")
        if len(body) > PAYLOAD_BYTES_MAX:
            raise Reject(f"the payload has {len(body)} bytes, but the limit is {PAYLOAD_BYTES_MAX}")
        if message.id and not _is_valid_id(message.id):
            raise Reject(f"the message id is not text of up to {MESSAGE_ID_BYTES_MAX} bytes without NUL")
        body = body.removeprefix(codecs.BOM_UTF8)
        key, fingerprint, lacks_names = handler.identity.of(message.id, message.type, body)
        try:
            payload = handler.parse(body)
        except Reject:
            raise
        except Exception as error:
            raise Reject(f"the payload is invalid for the handler ({type(error).__name__})") from error
        if lacks_names and handler.expected_names:
            self._warn(
                f"a payload of {message.type!r} has none of the fingerprint's names "
                f"{handler.expected_names}, so a conflict would pass as a duplicate: correct the names, "
                "or pass optional_fingerprint=True"
            )
        name = self.name + PUSHED_SUFFIX if pushed else self.name
        is_from_queue = pushed and message.headers.get("consign-source") == "queue"
        fingerprint = with_outbox(fingerprint, message.headers.get("consign-outbox"))
        own_id = message.headers.get("consign-event-id") if pushed else None
        marker = Marker(name, key, message.id, fingerprint, pushed, is_from_queue, own_id)
        return Delivery(message, handler, payload, marker)

    def _apply(self, delivery: Delivery, within: Transaction | None = None) -> Outcome:
        has_run = self._markers.apply(delivery.marker, lambda each: self._run_handler(each, delivery), within)
        return Outcome.APPLIED if has_run else Outcome.DUPLICATE

    def _run_handler(self, transaction: Transaction, delivery: Delivery) -> None:
        guard, handler = Guard(), delivery.handler
        subject = f"the handler for {delivery.message.type!r}"
        try:
            with handling(delivery.message):
                self._run(transaction, guard, handler.function, delivery.payload)
        finally:
            if guard.other_databases and not handler.outside_transaction:
                self._warn(
                    f"{subject} wrote to {sorted(guard.other_databases)}, outside the marker's transaction, "
                    "so a retry can repeat that change: use the inbox's database, "
                    "or pass outside_transaction=True"
                )
        if not (guard.is_used or guard.other_databases or handler.outside_transaction):
            self._warn(
                f"{subject} did not use its transaction. A change through another session or connection does "
                "not commit with the marker: use the inbox's, or pass outside_transaction=True"
            )

    def _run(
        self, transaction: Transaction, guard: Guard, function: Callable[..., object], *arguments: object
    ) -> None:
        with self._driver.guard(transaction, guard) as guarded:
            returned = self._call(function, guarded, *arguments)
            if inspect.isawaitable(returned) or inspect.isgenerator(returned) or inspect.isasyncgen(returned):
                if inspect.iscoroutine(returned):
                    returned.close()
                raise TypeError(
                    f"the handler returned a {type(returned).__name__}, whose code has not run: await it, "
                    "do not yield, and use consign_outbox.sqlalchemy_asyncio.Inbox for `async def`"
                )
        if guard.refusal:
            raise guard.refusal

    def _call(self, function: Callable[..., Any], transaction: Transaction, *arguments: object) -> object:
        return function(transaction, *arguments)

    def _judge(self, delivery: Delivery, error: Exception, pushed: bool) -> Result:
        state = self._markers.probe(delivery.marker)
        if state == "partial":
            return Result(Outcome.REJECTED, str(partly_applied()), error)
        if isinstance(error, Reject):
            return _rejection(error)
        if isinstance(error, RetryLater):
            return Result(Outcome.FAILED, "the handler asked for a later retry", error, error.seconds)
        # An error's text may quote the payload.
        code = database_code(error)
        detail = f"{type(error).__name__}, error {code}" if code else type(error).__name__
        if state == "absent":
            reason = f"the attempt failed ({detail})"
            return self._count(delivery.message.type, delivery.marker.key, error, reason, pushed)
        if state == "final":  # such as after a COMMIT whose reply was lost
            reason = f"the attempt failed, but its key has been applied ({detail})"
        else:
            reason = f"the database is failing ({detail})"
        return Result(Outcome.FAILED, reason, error, self._failures.first_delay)

    def _count(self, event_type: str, key: str, error: Exception, reason: str, pushed: bool) -> Result:
        if pushed:  # consign counts the attempts
            return Result(Outcome.FAILED, reason, error)
        verdict = self._failures.record(event_type, key, error)
        if verdict.is_poison:
            return Result(
                Outcome.REJECTED, f"gave up after {self._failures.attempts_max} attempts: {reason}", error
            )
        if verdict.is_shared:
            reason += (
                f"; the failure is shared with other messages of {event_type!r:.80}, so the message waits"
            )
        return Result(Outcome.FAILED, reason, error, verdict.retry_after)

    def _once(
        self,
        key: str,
        work: Callable[..., object],
        values: Mapping[str, object] | None,
        event_id: str | None,
        within: Transaction | None,
    ) -> bool:
        if not 0 < len(key) <= KEY_CHARACTERS_MAX or "\0" in key:
            raise ValueError(f"the key must have 1 to {KEY_CHARACTERS_MAX} characters, without NUL")
        if event_id and not _is_valid_id(event_id):
            raise ValueError(f"event_id must have up to {MESSAGE_ID_BYTES_MAX} bytes, without NUL")
        if within is None and self._driver.current() is not None:
            raise RuntimeError(
                f"consumer {self.name!r}: once() was called in an open transaction, which an earlier query "
                "may have begun: end that transaction first, or join it with within= and commit afterwards"
            )
        if places := self._callers.collision(key, work):
            self._warn(
                f"once() got the same key with two functions, {places}, so only one of them runs: "
                "name the operation in each key, or pass the same function"
            )
        fingerprint = fingerprint_of(encode(dict(values))) if values else None
        marker = Marker(self.name, key, event_id, fingerprint)
        return self._markers.apply(marker, lambda each: self._run(each, Guard(), work), within)

    def _create_supervisor(self, invocation: Invocation) -> Supervisor:
        return Supervisor(self.name, invocation, find_store(self._driver, self._schema, invocation))

    def _warn(self, text: str) -> None:
        self._warnings.warn(f"consumer {self.name!r}: {text}")


class SyncInbox(BaseInbox[Transaction]):
    def handle(self, message_id: Label, event_type: Label, body: bytes, headers: Headers = None) -> Result:
        """Applies a message from your own broker loop. `Result.action` says what to do with the message."""
        return self._handle(message_id, event_type, body, headers, pushed=False)

    def run_worker(self, **options: Unpack[WorkerOptions]) -> None:
        """Runs the handlers for the outbox's events, with consign as a child process.

        Returns after SIGTERM or Ctrl-C, when the running handlers have finished. Raises `WorkerError` if
        consign cannot start, or fails.
        """
        self._invoke(Invocation(options))

    def main(self, arguments: Sequence[str] | None = None, **options: Unpack[WorkerOptions]) -> NoReturn:
        """Runs the worker, or the consign command in the arguments, such as `status`, and exits."""
        with exiting_on_error():
            self._invoke(parse_command_line(arguments, options))
        sys.exit(0)

    def _handle(self, *arguments: Any, **options: Any) -> Result:
        """The thread's next message must not inherit the context variables that this one sets."""
        return copy_context().run(super()._handle, *arguments, **options)

    def _invoke(self, invocation: Invocation) -> None:
        supervisor = self._create_supervisor(invocation)
        push_scope = self._driver._push_scope()

        def handle(message_id: str, event_type: str, body: bytes, headers: Headers) -> Result:
            with push_scope():
                return self._handle(message_id, event_type, body, headers)

        def finds(value: str) -> bool:
            with push_scope():
                return finds_probe(self._driver, self._schema, value)

        with supervisor.catching_signals():
            supervisor.run(handle, finds if self._has_one_database else None, self._driver._thread_scope)


def _rejection(error: Reject) -> Result:
    return Result(Outcome.CONFLICT if isinstance(error, Conflict) else Outcome.REJECTED, str(error), error)


def _is_valid_id(message_id: str) -> bool:
    return len(message_id.encode()) <= MESSAGE_ID_BYTES_MAX and "\0" not in message_id
