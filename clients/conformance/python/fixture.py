"""The settings, the payload and the HTTP servers that the variants share."""

import json
import os
import socket
import threading
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from contextvars import ContextVar
from typing import Any
from wsgiref.types import WSGIApplication

from consign_outbox import Message, Reject, RetryLater, current_message

NAME, SECRET, URL = os.environ["NAME"], os.environ["SECRET"], os.environ["DATABASE_URL"]
SCHEMA = os.environ["SCHEMA"] or None
SKIPS_UNKNOWN_TYPES = "SKIP_UNKNOWN_TYPES" in os.environ
IS_MYSQL = URL.startswith("mysql")
WITHOUT_TLS: dict[str, Any] = {"ssl_disabled": True} if IS_MYSQL else {"sslmode": "disable"}
TRACE_ID, SPAN_ID = 0x0AF7651916CD43DD8448EB211C80319C, 0xB7AD6B7169203331
FOLLOW_UP = {"a": "é", "b": [2]}

Order = dict[str, Any]
selected_tenant = ContextVar("selected_tenant", default="")


@contextmanager
def around(message: Message) -> Iterator[None]:
    match message.headers["hook"]:
        case "reject":
            raise Reject("no tenant")
        case "retry_later":
            raise RetryLater(7)
        case "return":
            return
        case tenant:
            token = selected_tenant.set(tenant)
            yield
            selected_tenant.reset(token)


def parse(body: bytes) -> Order:
    order: Order = json.loads(body)
    return order | {"sql": list(order.get("sql", []))}


def record(order: Order) -> str:
    message = current_message()
    tenant = selected_tenant.get() or message.headers["tenant"]
    return str(order["record"]).format(id=message.id, type=message.type, tenant=tenant)


def finish_handler(order: Order) -> None:
    match order.get("then"):
        case "reject":
            raise Reject("no account")
        case "retry_later":
            raise RetryLater(7)
        case "fail" | "commit":
            raise KeyError("failed on request")
        case "fail_otherwise":
            raise ArithmeticError("failed otherwise on request")
        case "exit":
            os._exit(9)


def finish_producer(end: str) -> None:
    if end == "rollback":
        raise RuntimeError("rolled back on request")


@contextmanager
def recording_errors(results: list[str]) -> Iterator[None]:
    try:
        yield
    except Exception as error:
        results.append(f"error: {error}")


@contextmanager
def deferring_errors() -> Iterator[AbstractContextManager[None]]:
    """Gives a context that catches an error, and raises that error at the end of this one."""
    errors: list[Exception] = []

    @contextmanager
    def catching() -> Iterator[None]:
        try:
            yield
        except Exception as error:
            errors.append(error)

    yield catching()
    if errors:
        raise errors[0]


def serve_wsgi(app: WSGIApplication) -> int:
    from werkzeug.serving import make_server

    server = make_server("127.0.0.1", 0, app, threaded=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.port


def serve_flask(endpoint: WSGIApplication) -> int:
    from flask import Flask

    app = Flask(__name__)
    app.post("/wsgi")(lambda: endpoint)
    return serve_wsgi(app)


def serve_asgi(endpoint: Any) -> tuple[int, Any]:
    """Returns the port and the server's event loop."""
    import asyncio

    import uvicorn
    from starlette.applications import Starlette

    app = Starlette()
    app.add_route("/asgi", endpoint, methods=["POST"])
    listener = socket.create_server(("127.0.0.1", 0))
    server = uvicorn.Server(uvicorn.Config(app, log_level="warning"))
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_until_complete, args=[server.serve([listener])], daemon=True).start()
    return listener.getsockname()[1], loop
