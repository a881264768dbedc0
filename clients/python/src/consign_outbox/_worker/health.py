"""The health port. It needs no token, so its answers reveal nothing but the worker's state."""

import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer

from .options import WorkerError

_PORT_MAX = 65535
_POLL_SECONDS = 0.1
_REQUEST_SECONDS = 5


class _Handler(BaseHTTPRequestHandler):
    server: "_Server"
    timeout = _REQUEST_SECONDS

    def do_GET(self) -> None:
        if self.path.partition("?")[0] != "/health":
            self._answer(HTTPStatus.NOT_FOUND, b"use /health\n")
        elif self.server.is_stuck():
            self._answer(HTTPStatus.SERVICE_UNAVAILABLE, b"every slot is past its timeout\n")
        else:
            self._answer(HTTPStatus.OK, b"ok\n")

    def _answer(self, status: HTTPStatus, text: bytes) -> None:
        self.send_response(status)
        self.send_header("Content-Type", "text/plain")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def version_string(self) -> str:
        return "consign"

    def log_message(self, format: str, *arguments: object) -> None:
        """A probe every few seconds would fill the log."""


class _Server(ThreadingTCPServer):
    daemon_threads = True

    def __init__(self, port: int, is_stuck: Callable[[], bool]) -> None:
        # The base class cannot listen on both IPv4 and IPv6.
        has_ipv6 = socket.has_dualstack_ipv6()
        family = socket.AF_INET6 if has_ipv6 else socket.AF_INET
        listener = socket.create_server(("", port), family=family, dualstack_ipv6=has_ipv6)
        super().__init__(("", port), _Handler, bind_and_activate=False)
        self.socket.close()
        self.socket = listener
        self.is_stuck = is_stuck

    def handle_error(self, request: object, client_address: object) -> None:
        """A probe may disconnect before its answer."""


@contextmanager
def serving_health(port: int, is_stuck: Callable[[], bool]) -> Iterator[socket.socket]:
    """Serves GET /health on all addresses, and gives the listening socket."""
    if type(port) is not int or not 0 < port <= _PORT_MAX:
        raise ValueError(f"health_port is {port!r}, but must be 1 to {_PORT_MAX}")
    try:
        server = _Server(port, is_stuck)
    except OSError as error:
        raise WorkerError(f"cannot listen on the health port {port}: {error.strerror}") from error

    with server:
        threading.Thread(
            target=server.serve_forever, args=[_POLL_SECONDS], name="consign-health", daemon=True
        ).start()
        try:
            yield server.socket
        finally:
            server.shutdown()
