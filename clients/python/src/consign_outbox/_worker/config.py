"""Asks the binary for the worker's consign.toml. The binary has all defaults, ranges and formulas."""

import json
import subprocess
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass

from .._duration import seconds
from .._registration import Registration
from .options import Invocation, WorkerError
from .store import Store

EXAMPLE_ENDPOINT = "http://127.0.0.1:8000/"


@dataclass(frozen=True)
class Config:
    text: str
    """The text has no secret. The database's URL is in a variable, and the signing key in a file."""
    concurrency: int
    timeout_seconds: float
    type_timeout_seconds: Mapping[str, float]
    """Replaces `timeout_seconds` for these types."""


def describe_worker(
    name: str, handlers: Mapping[str, Registration], invocation: Invocation, store: Store
) -> dict[str, object]:
    """Returns the input of `consign worker-config`, without the endpoint."""
    options = invocation.options
    timeout, ordered = options.get("timeout"), options.get("ordered")
    types = {
        event_type: _without_unset({"timeout_seconds": handler.timeout_seconds, "is_task": handler.is_task})
        for event_type, handler in handlers.items()
        if handler.is_task or handler.timeout_seconds
    }

    values: dict[str, object] = {
        "name": name,
        "schema": store.schema,
        "time_zone": store.time_zone,
        "concurrency": options.get("concurrency"),
        "timeout_seconds": None if timeout is None else seconds("timeout", timeout),
        "ordered": None if ordered is None else bool(ordered),
        "retention_days": options.get("retention_days"),
        "own_connections": options.get("own_connections"),
        "types": types or None,
        "handler_keys": {event_type: each.identity.hash_key() for event_type, each in handlers.items()},
    }
    if not invocation.command:  # an operator's command concerns the events of all workers
        values |= invocation.chosen_types
    return _without_unset(values)


def derive_config(binary: str, worker: Mapping[str, object], endpoint: str) -> Config:
    request = json.dumps({**worker, "endpoint": endpoint}, default=repr).encode()
    try:
        done = subprocess.run([binary, "worker-config"], input=request, capture_output=True)
    except OSError as error:
        raise WorkerError(f"cannot run the consign binary {binary}: {error.strerror}") from error

    refusal = None
    with suppress(ValueError, LookupError, TypeError):
        answer = json.loads(done.stdout)
        if done.returncode == 0:
            timeouts = answer["timeout_seconds"], answer["type_timeout_seconds"]
            return Config(answer["config"], answer["concurrency"], *timeouts)
        refusal = f"{str(answer['option']).replace('timeout_seconds', 'timeout')} {answer['error']}"
    if refusal:
        raise ValueError(refusal)
    raise WorkerError(
        f"the consign binary {binary} is too old for the worker, or is another program: "
        "install the release of consign that this package belongs to"
    )


def _without_unset(values: Mapping[str, object]) -> dict[str, object]:
    return {name: value for name, value in values.items() if value is not None}
