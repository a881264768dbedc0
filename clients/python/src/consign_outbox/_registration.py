"""A handler or a task with its options, and a message that is valid for it."""

import json
import random
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, TypedDict

from ._driver import Guard
from ._duration import Duration, seconds
from ._identity import Identity
from ._log import log
from ._markers import Marker
from ._message import Message

ATTEMPTS = 10
_FIRST_BACKOFF_SECONDS = 10
_BACKOFF_SECONDS_MAX = 24 * 3600


Callback = Callable[..., object]


class _Options(TypedDict, total=False):
    key: str
    """The template of the business key, such as "order:{order_id}:paid". A name is a top-level field of the
    payload, a name in `bind`, `event_id` or `event_type`. Default: "{event_id}"."""
    fingerprint: Sequence[str] | None
    """The names whose values a duplicate must share. Default: the whole payload."""
    bind: Mapping[str, str] | None
    """JSON pointers for other names, such as {"user_id": "/user/id"}."""
    parse: Callable[[bytes], object]
    """Turns the body into the function's argument. If it raises, the message is rejected."""
    shared_key: bool
    """Another type has the same key on purpose, so only one of them takes effect."""
    optional_fingerprint: bool
    """A payload may have none of the fingerprint's names."""
    attempts: int | None
    """The number of runs after which the event is a dead letter. Default: 10. A handler has such a limit only
    if it has this option, `backoff` or `on_give_up`."""
    backoff: Callable[[int], Duration] | None
    """Gets the number of failed runs, and returns the wait before the next run. Default: about 10 seconds,
    tripled after each further failure, so that ten runs take about a day."""
    timeout: Duration | None
    """How long a run may take. Default: the worker's option `timeout`."""
    on_give_up: Callback | None
    """Records the failure after the last run or a `Reject`, in a transaction of its own. It takes a handler's
    arguments and then the error. The dead letter then no longer blocks its aggregate. For a task, it runs
    only if the task's own code has failed."""


class TaskOptions(_Options, total=False):
    on_unknown_outcome: Callback | None
    """Runs in place of `on_give_up` if the last run has crashed or was stopped, or its `finish` has failed.
    The provider may then have acted. Without this callback, the event's dead letter blocks its aggregate."""


class HandlerOptions(_Options, total=False):
    outside_transaction: bool
    """The handler works outside its transaction on purpose, such as in another database. A retry repeats that
    work. To call another service, write a task instead."""


@dataclass(frozen=True)
class Limits:
    attempts: int
    backoff: Callable[[int], Duration] | None
    on_give_up: Callback | None
    on_unknown_outcome: Callback | None

    def wait_after(self, failed_runs: int, event_type: str) -> float:
        if self.backoff:
            try:
                return seconds("the backoff", self.backoff(failed_runs))
            except Exception:
                log.exception("the backoff of %r gave no valid duration, so the default applies", event_type)

        # Twenty steps exceed the maximum, and a larger power may not fit into a float.
        longest = _FIRST_BACKOFF_SECONDS * 3.0 ** min(failed_runs - 1, 20)
        return min(longest * random.uniform(0.75, 1), _BACKOFF_SECONDS_MAX)


class Registration:
    """The checked options of one event type."""

    function: Callable[..., Any]

    def __init__(self, options: HandlerOptions | TaskOptions, *, is_task: bool) -> None:
        if unknown := options.keys() - (TaskOptions if is_task else HandlerOptions).__optional_keys__:
            method = "task" if is_task else "handler"
            raise TypeError(f"{method}() got an unexpected keyword argument {min(unknown)!r}")

        self.is_task = is_task
        self.key = options.get("key", "{event_id}")
        self.identity = Identity(self.key, options.get("fingerprint"), options.get("bind") or {})
        self.parse = options.get("parse", json.loads)
        self.shared_key = options.get("shared_key", False)
        # The fingerprint's names, unless a payload may lack all of them.
        self.expected_names = None if options.get("optional_fingerprint") else options.get("fingerprint")
        self.outside_transaction = bool(options.get("outside_transaction"))
        self.timeout_seconds = _read_timeout(options.get("timeout"))
        self.limits = _read_limits(options, is_task)


@dataclass(frozen=True)
class Delivery:
    """A valid message."""

    message: Message
    handler: Registration
    payload: object
    marker: Marker
    # Watches the transaction of the handler, or that of a task's `finish`.
    guard: Guard = field(default_factory=Guard)


def _read_timeout(timeout: Duration | None) -> float | None:
    if timeout is None:
        return None
    if (value := seconds("timeout", timeout)) == 0:
        raise ValueError("timeout is 0 seconds, but must be longer")
    return value


def _read_limits(options: Mapping[str, Any], is_task: bool) -> Limits | None:
    attempts, backoff = options.get("attempts"), options.get("backoff")
    if attempts is not None and (type(attempts) is not int or attempts < 1):
        raise ValueError(f"attempts is {attempts!r}, but must be a whole number of at least 1")
    if backoff is not None and not callable(backoff):
        raise TypeError("backoff must be a function of the number of failed runs, such as lambda n: 5 * 2**n")

    callbacks = {name: options.get(name) for name in ("on_give_up", "on_unknown_outcome")}
    for name, callback in callbacks.items():
        if callback is not None and not callable(callback):
            raise TypeError(f"{name} must be a function that takes a handler's arguments and then the error")

    is_limited = is_task or attempts or backoff or callbacks["on_give_up"]
    return Limits(attempts or ATTEMPTS, backoff, **callbacks) if is_limited else None
