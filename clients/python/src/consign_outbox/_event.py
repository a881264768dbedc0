"""The outbox row of an event."""

import json
import re
from collections.abc import Mapping
from datetime import date, time
from decimal import Decimal
from typing import TypedDict, Unpack
from uuid import UUID, uuid4

try:
    from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator
except ImportError:
    _TRACE_CONTEXT = None
else:
    _TRACE_CONTEXT = TraceContextTextMapPropagator()

PAYLOAD_BYTES_MAX = 2**20
HEADERS_BYTES_MAX = 8192
# MySQL without strict mode would truncate a longer value.
_CHARACTERS_MAX = {"event_id": 64, "event_type": 64, "aggregate_type": 64, "aggregate_id": 128}


class EventOptions(TypedDict, total=False):
    aggregate_id: str | int | UUID
    """The entity that the event is about. Ordered mode keeps the order of each aggregate's events."""
    aggregate_type: str
    aggregate_version: int
    event_id: str
    """Default: a random UUID."""
    headers: Mapping[str, str]
    """Message headers. The current OpenTelemetry span is added, unless you pass `traceparent`."""
    schema: str | None
    """The schema of consign's tables, if it is not the connection's default."""


def qualify(schema: str | None, table: str) -> str:
    if schema is not None and not re.fullmatch(r"[a-z_][a-z0-9_]{0,62}", schema):
        raise ValueError(f"invalid schema {schema!r}: use up to 63 lower-case letters, digits and _")
    return f"{schema}.{table}" if schema else table


def encode(payload: object) -> str:
    return json.dumps(payload, ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=_as_text)


def _as_text(value: object) -> str:
    if not isinstance(value, date | time | Decimal | UUID):
        raise TypeError(f"cannot write a {type(value).__name__} as JSON: convert it to a dict")
    return value.isoformat() if isinstance(value, date | time) else str(value)


def build_insert(
    event_type: str, payload: object, **options: Unpack[EventOptions]
) -> tuple[str, dict[str, object]]:
    """Returns the INSERT with named parameters, and their values."""
    if unknown := options.keys() - EventOptions.__optional_keys__:
        raise TypeError(f"emit() got an unexpected keyword argument {min(unknown)!r}")
    given = {"event_id": uuid4(), "event_type": event_type} | {
        k: v for k, v in options.items() if v is not None
    }
    row: dict[str, object] = {}
    for name, limit in _CHARACTERS_MAX.items():
        if name in given:
            row[name] = text = str(given[name])
            if not 0 < len(text) <= limit:
                raise ValueError(f"{name} has {len(text)} characters, but must have 1 to {limit}")
    if "aggregate_version" in given:
        row["aggregate_version"] = given["aggregate_version"]
    headers = dict(options.get("headers") or {})
    if _TRACE_CONTEXT and "traceparent" not in map(str.lower, headers):
        _TRACE_CONTEXT.inject(headers)
    row["payload"] = _encode_within("the payload", payload, PAYLOAD_BYTES_MAX)
    if headers:
        row["headers"] = _encode_within("the JSON of the headers", headers, HEADERS_BYTES_MAX)
    table = qualify(options.get("schema"), "outbox_event")
    return f"INSERT INTO {table} ({', '.join(row)}) VALUES (:{', :'.join(row)})", row


def _encode_within(what: str, value: object, bytes_max: int) -> str:
    text = encode(value)
    if (size := len(text.encode())) > bytes_max:
        raise ValueError(f"{what} has {size} bytes, but the limit is {bytes_max}")
    return text
