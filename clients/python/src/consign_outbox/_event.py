"""The outbox row of an event."""

import dataclasses
import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import date, time
from decimal import Decimal
from enum import Enum
from typing import NoReturn, TypedDict, Unpack
from uuid import UUID

from ._driver import Driver, Transaction, is_postgres
from ._duration import Duration, seconds_until_due
from ._event_id import new_event_id
from ._log import Warnings

try:
    from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator
except ImportError:
    _TRACE_CONTEXT = None
else:
    _TRACE_CONTEXT = TraceContextTextMapPropagator()

PAYLOAD_BYTES_MAX = 2**20
HEADERS_BYTES_MAX = 8192
# These keep a statement below each driver's limit on parameters, and below MySQL's `max_allowed_packet`.
_STATEMENT_ROWS_MAX = 1000
_STATEMENT_CHARACTERS_MAX = 2**20
# MySQL without strict mode would truncate a longer value.
CHARACTERS_MAX = {
    "event_id": 64,
    "event_type": 64,
    "aggregate_type": 64,
    "aggregate_id": 128,
    "business_key": 128,
    "routing_key": 255,
}
# psycopg's setting, and the cache of SQLAlchemy's adapter for asyncpg, which has no public switch.
_CACHE_SETTINGS = ("prepare_threshold", "_prepared_statement_cache")

_warnings = Warnings()


class Json:
    """A payload that is already serialized. `emit` stores the text without encoding it again."""

    def __init__(self, text: str | bytes) -> None:
        try:
            self.text = text.decode() if isinstance(text, bytes) else text
            json.loads(self.text, parse_int=str, parse_constant=_refuse_constant)
        except (ValueError, RecursionError) as error:
            raise ValueError(f"the payload is not valid JSON in UTF-8: {error}") from error


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(f"JSON has no {name}")


class EventFields(TypedDict, total=False):
    aggregate_id: str | int | UUID | None
    """The entity that the event is about. Ordered mode keeps the order of each aggregate's events."""
    aggregate_type: str
    aggregate_version: int
    business_key: str
    """Sent as a header, and available in the routing keys of consign's routes."""
    delay: Duration
    """How long the event waits before it is published, by the database's clock. A number counts seconds.
    With a negative delay, the event is due at once."""
    event_id: str
    """Default: a version 7 UUID, which is greater than the earlier ones of this process."""
    headers: Mapping[str, str]
    """Message headers. The current OpenTelemetry span is added, unless you pass `traceparent`."""
    routing_key: str
    """Overrides the routing key of the event's route."""


class EventOptions(EventFields, total=False):
    schema: str | None
    """The schema of consign's tables, if it is not the connection's default."""


class Event:
    """An event for `emit_many`, with the arguments of `emit`. `emit_many` checks and serializes it."""

    __slots__ = ("_fields", "_payload", "_type")

    def __init__(self, event_type: str, payload: object, **fields: Unpack[EventFields]) -> None:
        self._type = event_type
        self._payload = payload
        self._fields = fields


_Row = dict[str, object]


def qualify(schema: str | None, table: str) -> str:
    if schema is not None and not re.fullmatch(r"[a-z_][a-z0-9_]{0,62}", schema):
        raise ValueError(f"invalid schema {schema!r}: use up to 63 lower-case letters, digits and _")
    return f"{schema}.{table}" if schema else table


def outbox_table(driver: Driver[Transaction], schema: str | None) -> str:
    return qualify(driver._default_schema() if schema is None else schema, "outbox_event")


def encode(payload: object) -> str:
    if isinstance(payload, Json):
        return payload.text
    return _ENCODER.encode(payload)


def _convert(value: object) -> object:
    if isinstance(value, date | time):
        return value.isoformat()
    if isinstance(value, Decimal | UUID):
        return str(value)
    if isinstance(value, Enum):
        return value.value
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if dump := getattr(value, "model_dump", None):
        if hasattr(value, "_sa_instance_state"):
            # SQLModel's dump omits the attributes that SQLAlchemy has expired. Reading one loads it.
            for name in getattr(type(value), "model_fields", ()):
                getattr(value, name)
        # By default, pydantic reads a field only under its alias.
        return dump(mode="json", by_alias=True)
    raise TypeError(
        f"cannot write a {type(value).__name__} as JSON: convert it to a dict, "
        "or pass serialized JSON as the whole payload with consign_outbox.Json(text)"
    )


# `json.dumps` would build this encoder for each call.
_ENCODER = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=_convert)


def insert_event(
    driver: Driver[Transaction],
    transaction: Transaction,
    event_type: str,
    payload: object,
    options: EventOptions,
) -> str:
    """Writes the event's row, and returns its id."""
    fields = options.copy()
    schema = fields.pop("schema", None)
    return _insert_rows(driver, transaction, [_build_row(event_type, payload, fields)], schema)[0]


def insert_events(
    driver: Driver[Transaction], transaction: Transaction, events: Iterable[Event], schema: str | None
) -> list[str]:
    """Writes the rows of the events in their order, and returns their ids."""
    rows = []
    for position, event in enumerate(events):
        try:
            rows.append(_build_row(event._type, event._payload, event._fields))
        except Exception as error:
            if type(error) in (TypeError, ValueError):
                raise type(error)(f"event {position} of the list: {error}") from error
            # Another class, such as UnicodeEncodeError, builds its own message.
            error.add_note(f"event {position} of the list")
            raise

    with _unprepared(driver._native_connection(transaction)):
        return _insert_rows(driver, transaction, rows, schema)


@contextmanager
def _unprepared(connection: object) -> Iterator[None]:
    """Turns off the connection's cache of prepared statements, because each list has a text of its own."""
    settings = {name: getattr(connection, name) for name in _CACHE_SETTINGS if hasattr(connection, name)}
    for name in settings:
        setattr(connection, name, None)
    try:
        yield
    finally:
        for name, value in settings.items():
            setattr(connection, name, value)


def _insert_rows(
    driver: Driver[Transaction], transaction: Transaction, rows: Sequence[_Row], schema: str | None
) -> list[str]:
    on_postgres = is_postgres(driver.dialect(transaction))
    table = outbox_table(driver, schema)
    for batch in _split(rows):
        driver.execute(transaction, *_build_insert(table, batch, on_postgres))
    return [str(row["event_id"]) for row in rows]


def _split(rows: Sequence[_Row]) -> Iterator[Sequence[_Row]]:
    start, characters = 0, 0
    for end, row in enumerate(rows, 1):
        characters += len(str(row["payload"])) + len(str(row.get("headers")))
        if end == len(rows) or end - start == _STATEMENT_ROWS_MAX or characters >= _STATEMENT_CHARACTERS_MAX:
            yield rows[start:end]
            start, characters = end, 0


def _build_insert(table: str, rows: Sequence[_Row], on_postgres: bool) -> tuple[str, dict[str, object]]:
    # A table may lack the columns that its producers do not use.
    columns = list(dict.fromkeys(column for row in rows for column in row))
    delay = "CAST({} AS BIGINT) * INTERVAL '1 microsecond'" if on_postgres else "INTERVAL {} MICROSECOND"
    due = f"{now_sql(on_postgres)} + {delay}"

    values: dict[str, object] = {}
    tuples = []
    for row in rows:
        expressions = dict.fromkeys(columns, "DEFAULT")
        for column, value in row.items():
            name = f"v{len(values)}"
            values[name] = value
            expressions[column] = f"%({name})s"
        if "available_at" in row:
            expressions["available_at"] = due.format(expressions["available_at"])
        tuples.append(f"({', '.join(expressions.values())})")
    return f"INSERT INTO {table} ({', '.join(columns)}) VALUES {', '.join(tuples)}", values


def now_sql(on_postgres: bool) -> str:
    return "statement_timestamp()" if on_postgres else "NOW(6)"


def _build_row(event_type: str, payload: object, options: EventFields) -> _Row:
    """Returns the values by column. That of `available_at` is the delay in microseconds."""
    if unknown := options.keys() - EventFields.__optional_keys__:
        raise TypeError(f"emit() got an unexpected keyword argument {min(unknown)!r}")
    given = {"event_id": new_event_id(), "event_type": event_type} | {
        k: v for k, v in options.items() if v is not None
    }
    row: _Row = {}
    for name, limit in CHARACTERS_MAX.items():
        if name in given:
            row["route_key" if name == "routing_key" else name] = text = str(given[name])
            if not 0 < len(text) <= limit:
                raise ValueError(f"{name} has {len(text)} characters, but must have 1 to {limit}")
    if "aggregate_version" in given:
        row["aggregate_version"] = given["aggregate_version"]
    if (delay := options.get("delay")) is not None:
        row["available_at"] = round(seconds_until_due(delay) * 1_000_000)
    headers = dict(options.get("headers") or {})
    if _TRACE_CONTEXT and "traceparent" not in map(str.lower, headers):
        _TRACE_CONTEXT.inject(headers)
    row["payload"] = _encode_within("the payload", payload, PAYLOAD_BYTES_MAX)
    if headers:
        row["headers"] = _encode_within("the JSON of the headers", headers, HEADERS_BYTES_MAX)
    if isinstance(payload, str) and payload.lstrip().startswith(("{", "[")):
        _warnings.warn(
            f"the payload of {event_type!r} is a string, which is stored as one JSON string: "
            "if it is serialized JSON, pass consign_outbox.Json(text)"
        )
    return row


def _encode_within(what: str, value: object, bytes_max: int) -> str:
    text = encode(value)
    if (size := len(text.encode())) > bytes_max:
        raise ValueError(f"{what} has {size} bytes, but the limit is {bytes_max}")
    return text
