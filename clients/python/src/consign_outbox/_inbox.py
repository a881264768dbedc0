"""An inbox's handlers, and the result of each delivery."""

import codecs
import hashlib
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from contextvars import copy_context
from dataclasses import replace
from functools import partial
from typing import Any, Generic, Literal, NoReturn, TypedDict, TypeVar, Unpack

from ._callers import Callers
from ._driver import Driver, Guard, Transaction, guarding, require_has_run
from ._duration import Duration, seconds
from ._event import PAYLOAD_BYTES_MAX, encode
from ._failures import Failures
from ._identity import KEY_CHARACTERS_MAX, fingerprint_of, with_outbox
from ._job import BaseJob, Job
from ._judge import Judge
from ._limited import KeyHeldError, LimitedPush
from ._log import Warnings
from ._markers import PUSHED_SUFFIX, Isolation, Marker, Markers
from ._message import Headers, Label, Message, decode_message, handling
from ._registration import Callback, Delivery, HandlerOptions, Limits, Registration, TaskOptions
from ._report import report
from ._result import Answer, Outcome, Reject, Result
from ._runs import Run, Runs
from ._task_run import TaskRunner
from ._worker.options import Invocation, WorkerOptions, exiting_on_error, parse_command_line
from ._worker.probe import finds_probe
from ._worker.store import Store, find_store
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
    The handler's errors do not reach it. `once` and the test helpers do not call it. For a task, it also
    surrounds each renewal of the lease, in another thread or asyncio task."""
    error_messages: bool
    """Adds an exception's message to the reason that consign stores. The message may quote the payload."""


class UnknownTypeError(LookupError):
    """A failure and no rejection, because a producer may be deployed before the handler."""


class BaseInbox(Generic[Transaction]):
    """The asyncio inbox runs this synchronous code in a greenlet, as SQLAlchemy runs its own."""

    _job_class: type[BaseJob[Any]] = Job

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
        self._judge = Judge(driver, self._markers, self._failures, options.get("error_messages", False))
        self._runs = Runs(name, driver, self._schema, self._markers)
        self._skips_unknown_types = options.get("skip_unknown_types", False)
        self._around = options.get("around", lambda _: nullcontext())
        self._tasks = TaskRunner(
            name, self._job_class, driver, self._markers, self._runs, self._judge, self._around
        )
        # The hook may select a tenant's database, which need not be that of the outbox.
        self._has_one_database = "around" not in options
        self._handlers: dict[str, Registration] = {}

    def handler(self, event_type: str, **options: Unpack[HandlerOptions]) -> Callable[[Handler], Handler]:
        """Registers the decorated function for one event type. It must not commit or roll back."""
        return partial(self._register, event_type, Registration(options, is_task=False))

    def task(self, event_type: str, **options: Unpack[TaskOptions]) -> Callable[[Handler], Handler]:
        """Registers the decorated function as a task, which takes the payload and a `Job`.

        A task runs without a transaction, so it can call another service. It may end with `job.finish()`.
        """
        return partial(self._register, event_type, Registration(options, is_task=True))

    def _register(self, event_type: str, new: Registration, function: Handler) -> Handler:
        if event_type in self._handlers:
            raise ValueError(f"consumer {self.name!r} already has a handler for {event_type!r}")
        for other_type, other in self._handlers.items():
            if new.identity.collides_with(other.identity) and not (new.shared_key or other.shared_key):
                raise ValueError(
                    f"consumer {self.name!r}: {other_type!r} and {event_type!r} can have the same key "
                    f"{new.key!r}, so a message of one type would hide that of the other: "
                    "name the operation in each key, or pass shared_key=True"
                )

        new.function = function
        self._handlers[event_type] = new
        return function

    def _handle(
        self,
        message_id: Label,
        event_type: Label,
        body: bytes,
        headers: Headers,
        pushed: bool = True,
        timeout: float | None = None,
    ) -> Result:
        """`timeout` is that of the worker, for a task without its own."""
        try:
            message = decode_message(message_id, event_type, headers, pushed)
        except Exception as error:
            message = Message(repr(message_id), repr(event_type), {})
            result = self._judge.uncounted(error, UNREADABLE)
        else:
            # A Kafka tombstone's body is None.
            result = self._deliver_in_hook(message, body or b"", pushed, timeout)
        report(self.name, message, result)
        return result

    def _deliver_in_hook(self, message: Message, body: bytes, pushed: bool, timeout: float | None) -> Result:
        is_skipped = self._skips_unknown_types and message.type not in self._handlers
        try:
            with nullcontext() if is_skipped else self._around(message):
                try:
                    result = self._deliver(message, body, pushed, timeout)
                except Exception as error:
                    result = self._judge.uncounted(error, UNREADABLE)
        except Exception as error:
            return self._judge.uncounted(error, "the around hook failed")
        return result

    def _deliver(self, message: Message, body: bytes, pushed: bool, timeout: float | None) -> Result:
        try:
            delivery = self._prepare(message, body, pushed)
        except UnknownTypeError as error:
            if self._skips_unknown_types:
                return Result(Outcome.APPLIED, f"skipped: {error}", answer=Answer.SKIPPED)
            key = message.id or hashlib.sha256(body).hexdigest()
            result = self._judge.count(message.type, key, error, str(error), pushed)
        else:
            key, limits = delivery.marker.key, delivery.handler.limits
            if limits and pushed:
                result = self._push_limited(delivery, limits, timeout)
            else:
                result = self._attempt(delivery)
            result = replace(result, key=key)

        if result.action != "retry":
            self._failures.settle(message.type, key, is_applied=result.outcome == Outcome.APPLIED)
        return result

    def _attempt(self, delivery: Delivery) -> Result:
        """Runs a handler whose runs the inbox does not count in the database."""
        event_type = delivery.message.type
        if delivery.handler.is_task:
            reason = f"{event_type!r} has a task, which `handle` cannot run: use a worker or an endpoint"
            return Result(Outcome.FAILED, reason, retry_after=self._failures.first_delay)
        if delivery.handler.limits:
            self._warn(
                f"the options attempts, backoff and on_give_up of {event_type!r} apply only in a worker or "
                "an endpoint: for `handle`, set the inbox's attempts_max and retry_delay"
            )

        try:
            return Result(self._apply(delivery))
        except Exception as error:
            return self._judge.attempt(delivery, error)

    def _prepare(self, message: Message, body: bytes, pushed: bool) -> Delivery:
        handler = self._handlers.get(message.type)
        if handler is None:
            raise UnknownTypeError(f"there is no handler for the event type {message.type!r:.80}")
        if len(body) > PAYLOAD_BYTES_MAX:
            raise Reject(f"the payload has {len(body)} bytes, but the limit is {PAYLOAD_BYTES_MAX}")
        if message.id and not _is_valid_id(message.id):
            raise Reject(f"the message id is not text of up to {MESSAGE_ID_BYTES_MAX} bytes without NUL")
        body = body.removeprefix(codecs.BOM_UTF8)
        key, fingerprint, lacks_names, typed = handler.identity.of(message.id, message.type, body)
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
        marker = Marker(name, key, message.id, fingerprint, pushed, is_from_queue, own_id, typed)
        return Delivery(message, handler, payload, marker)

    def _push_limited(self, delivery: Delivery, limits: Limits, timeout: float | None) -> Result:
        def call_back(callback: Callback, transaction: Transaction, error: Exception) -> None:
            with handling(delivery.message):
                self._run(transaction, Guard(), callback, delivery.payload, error)

        run_task = partial(self._tasks.run, timeout=delivery.handler.timeout_seconds or timeout)
        work = run_task if delivery.handler.is_task else self._run_limited_handler
        push = LimitedPush(
            self.name, delivery, limits, self._runs, self._markers, self._judge, work, call_back
        )
        return push.deliver()

    def _run_limited_handler(self, delivery: Delivery, run: Run) -> Result:
        """A handler renews no lease, because that would need a second connection."""

        def work(transaction: Transaction) -> None:
            if not self._runs.take(transaction, run):
                raise KeyHeldError
            self._run_handler(transaction, delivery)

        has_run = self._markers.apply(delivery.marker, work, None)
        return Result(Outcome.APPLIED if has_run else Outcome.DUPLICATE)

    def _apply(self, delivery: Delivery, within: Transaction | None = None) -> Outcome:
        has_run = self._markers.apply(delivery.marker, lambda each: self._run_handler(each, delivery), within)
        return Outcome.APPLIED if has_run else Outcome.DUPLICATE

    def _run_handler(self, transaction: Transaction, delivery: Delivery) -> None:
        guard, handler = delivery.guard, delivery.handler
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
                f"{subject} did not use its transaction. If it calls another service, register it with "
                "inbox.task. A change through another session or connection does not commit with the marker: "
                "use the inbox's, or pass outside_transaction=True"
            )

    def _run(
        self, transaction: Transaction, guard: Guard, function: Callable[..., object], *arguments: object
    ) -> None:
        with guarding(self._driver, transaction, guard) as guarded:
            require_has_run(self._call(function, guarded, *arguments))

    def _call(self, function: Callable[..., Any], transaction: Transaction, *arguments: object) -> object:
        return function(transaction, *arguments)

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

    def _find_store(self, invocation: Invocation) -> Store:
        store = find_store(self._driver, self._schema, invocation)
        self._driver._release_connection()  # only the handlers' threads need a connection from now on
        return store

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
        push_scope = self._driver._push_scope()

        def handle(*message: Any, timeout: float) -> Result:
            with push_scope():
                return self._handle(*message, timeout=timeout)

        def finds(value: str) -> bool:
            with push_scope():
                return finds_probe(self._driver, self._schema, value)

        supervisor = Supervisor(self.name, self._handlers, invocation)
        with supervisor.serving_health():
            store = self._find_store(invocation)
            with supervisor.catching_signals():
                supervisor.run(
                    store, handle, finds if self._has_one_database else None, self._driver._thread_scope
                )


def _is_valid_id(message_id: str) -> bool:
    return len(message_id.encode()) <= MESSAGE_ID_BYTES_MAX and "\0" not in message_id
