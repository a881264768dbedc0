"""The conformance program for Python. Its argument is the library: sqlalchemy, asyncio or django."""

import base64
import importlib
import json
import os
import sys
from contextlib import nullcontext
from typing import Any

from opentelemetry import trace

import fixture

library = importlib.import_module(f"on_{sys.argv[1]}")


def answer(request: dict[str, Any]) -> object:
    match request.pop("command"):
        case "create":
            library.create(**request)
            return {}
        case "register":
            library.inbox.handler(request.pop("type"), parse=fixture.parse, **request)(library.handler)
            return {}
        case "handle":
            result = library.handle(request["id"], request["type"], base64.b64decode(request["body"]))
            return {"action": result.action, "outcome": result.outcome, "reason": result.reason}
        case "emit":
            flags = trace.TraceFlags(1)
            span = trace.NonRecordingSpan(trace.SpanContext(fixture.TRACE_ID, fixture.SPAN_ID, False, flags))
            request |= {"event_type": request.pop("type"), "event_id": request.pop("id", None)}
            with trace.use_span(span) if request.pop("traced", False) else nullcontext():
                return {"id": library.produce(request.pop("sql"), request.pop("end"), request)}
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
