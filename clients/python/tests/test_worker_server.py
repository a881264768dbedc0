"""The limits of the worker's HTTP server, to which any local user can connect."""

import socket
from collections.abc import Iterator
from contextlib import ExitStack, closing, nullcontext, suppress
from http.client import HTTPConnection
from urllib.parse import urlsplit

import pytest
from consign_outbox import Outcome, Result
from consign_outbox._worker.handlers import RunningHandlers
from consign_outbox._worker.server import HEAD_BYTES_MAX, UNVERIFIED_MAX, Server, listen

from signatures import sign_push

DEADLINE_SECONDS = 120


class LocalServer(Server):
    def __init__(self) -> None:
        listener, self.url = listen()
        super().__init__(
            listener, lambda *_: Result(Outcome.APPLIED), nullcontext, RunningHandlers(1, 60, {})
        )


@pytest.fixture
def server() -> Iterator[LocalServer]:
    with closing(LocalServer()) as server:
        yield server


def connect(server: LocalServer) -> HTTPConnection:
    connection = HTTPConnection(urlsplit(server.url).netloc, timeout=DEADLINE_SECONDS)
    connection.connect()
    connection.auto_open = 0
    return connection


def push(server: LocalServer, connection: HTTPConnection, body: bytes = b"{}") -> int:
    connection.request("POST", "/", body, sign_push(server.secret, "1", body.decode(), {}))
    response = connection.getresponse()
    response.read()
    return response.status


def is_closed(connection: socket.socket) -> bool:
    with suppress(ConnectionResetError):
        return connection.recv(1) == b""
    return True


def test_connection_survives_a_body_above_the_limit(server: LocalServer) -> None:
    with closing(connect(server)) as connection:
        statuses = [push(server, connection, b" " * length) for length in (2**20, 2**20 + 1, 3 * 2**20, 0)]

    assert statuses == [204, 413, 413, 204]


@pytest.mark.parametrize(
    "header",
    [
        b"Content-Length: -1",
        b"Content-Length: \xb2",
        b"Transfer-Encoding: chunked",
        b"A: " + b"a" * HEAD_BYTES_MAX,
    ],
    ids=["negative", "no number", "chunked", "too long"],
)
def test_malformed_request_closes_its_connection(server: LocalServer, header: bytes) -> None:
    with closing(connect(server)) as connection:
        connection.sock.sendall(b"POST / HTTP/1.1\r\n" + header + b"\r\n\r\n")

        assert is_closed(connection.sock)


def test_silent_connections_displace_only_each_other(server: LocalServer) -> None:
    with ExitStack() as cleanup:
        verified = cleanup.enter_context(closing(connect(server)))
        assert push(server, verified) == 204

        oldest, *_, newest = (
            cleanup.enter_context(closing(connect(server))) for _ in range(UNVERIFIED_MAX + 2)
        )

        assert is_closed(oldest.sock)
        assert (push(server, verified), push(server, newest)) == (204, 204)
