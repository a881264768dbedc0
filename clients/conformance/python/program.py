"""The conformance program for Python. Its argument names the library, as in on_LIBRARY.py."""

import base64
import importlib
import json
import logging
import os
import sys
from contextlib import nullcontext
from typing import Any

from consign_outbox import Event, Json
from opentelemetry import trace

import fixture

library = importlib.import_module(f"on_{sys.argv[1]}")
warnings: list[str] = []


class Recorder(logging.StreamHandler[Any]):
    def emit(self, record: logging.LogRecord) -> None:
        warnings.append(record.getMessage())
        super().emit(record)


logging.getLogger("consign_outbox").addHandler(Recorder())


def in_seconds(request: dict[str, Any]) -> dict[str, Any]:
    return {
        name.removesuffix("_ms"): value / 1000 if name.endswith("_ms") else value
        for name, value in request.items()
    }


def emit_arguments(event: dict[str, Any]) -> dict[str, Any]:
    event |= {"event_type": event.pop("type"), "event_id": event.pop("id", None)}
    if "payload_json" in event:
        event["payload"] = Json(event.pop("payload_json"))
    return in_seconds(event)


def answer(request: dict[str, Any]) -> object:
    match request.pop("command"):
        case "create":
            name, secret, schema = request.pop("name"), request.pop("secret"), request.pop("schema") or None
            if "around" in request:
                request["around"] = fixture.around
            vars(library)["inbox"] = library.create(name, secret, schema=schema, **in_seconds(request))
            return {}
        case "register":
            library.inbox.handler(request.pop("type"), parse=fixture.parse, **request)(library.handler)
            return {}
        case "handle":
            body = base64.b64decode(request["body"])
            result = library.handle(request["id"], request["type"], body, request.get("headers"))
            return {
                "action": result.action,
                "outcome": result.outcome,
                "reason": result.reason,
                "retry_after_ms": round(result.retry_after * 1000) if result.action == "retry" else None,
            }
        case "once":
            after = request["after"] if request["join"] else None
            options = {"values": request.get("values"), "event_id": request.get("id")}
            return {"ran": library.once(request["key"], options, request["payload"], after)}
        case "batch":
            results: list[str] = []
            errors: list[str] = []
            with fixture.recording_errors(errors):
                library.batch(request["calls"], results)
            return {"results": results, "committed": not errors}
        case "warnings":
            return {"warnings": [warnings.pop(0) for _ in range(len(warnings))]}
        case "emit":
            flags = trace.TraceFlags(1)
            span = trace.NonRecordingSpan(trace.SpanContext(fixture.TRACE_ID, fixture.SPAN_ID, False, flags))
            sql, end = request.pop("sql"), request.pop("end")
            with trace.use_span(span) if request.pop("traced", False) else nullcontext():
                if "events" not in request:
                    return {"id": library.produce(sql, end, emit_arguments(request))}
                events = (Event(**emit_arguments(event)) for event in request["events"])
                return {"id": library.produce(sql, end, {"events": events})}
        case _:
            return library.run_steps(request["steps"])


print(json.dumps(library.ports), flush=True)
for line in sys.stdin:
    try:
        reply = answer(json.loads(line))
    except Exception as error:
        reply = {"error": str(error)}
    print(json.dumps(reply), flush=True)
os._exit(0)
