"""The HTTP server for the child's pushes.

It has one thread for each connection, because consign limits the concurrency. It reads only the HTTP/1.1
that consign sends, because a push takes three times the CPU time with `http.server` or h11 (decision 0020).
"""

import base64
import secrets
import selectors
import socket
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, suppress
from http import HTTPStatus

from .._describe import describe
from .._event import PAYLOAD_BYTES_MAX
from .._http import Endpoint, Handle, Reply
from .._log import log
from .._message import Message, decode_message
from .._report import report_to_sentry, traceable_id
from .._result import Outcome, Result
from .handlers import RunningHandlers, StuckError

# consign sends up to 64 KiB of an event's headers.
HEAD_BYTES_MAX = 96 * 1024
# Any local user can connect. Beyond consign's own, this many connections may wait without a signed request.
UNVERIFIED_MAX = 64
_READ_BYTES = 64 * 1024
_POLL_SECONDS = 0.1
# A 503 with Retry-After pauses only its event type, and counts no attempt.
_STUCK_SECONDS = 15

Scope = Callable[[], AbstractContextManager[object]]


def listen() -> tuple[socket.socket, str]:
    """Returns a listener on a free loopback port, and its URL."""
    listener = socket.create_server(("127.0.0.1", 0), backlog=socket.SOMAXCONN)
    return listener, f"http://127.0.0.1:{listener.getsockname()[1]}/"


class Server:
    def __init__(
        self, listener: socket.socket, handle: Handle, thread_scope: Scope, handlers: RunningHandlers
    ) -> None:
        """`thread_scope` surrounds all requests of a thread."""
        self.secret = f"whsec_{base64.b64encode(secrets.token_bytes(32)).decode()}"
        self._endpoint = Endpoint(self.secret)
        self._handle = handle
        self._thread_scope = thread_scope
        self._handlers = handlers
        self._unverified_max = handlers.concurrency + UNVERIFIED_MAX

        self._lock = threading.Lock()
        self._threads: dict[socket.socket, threading.Thread] = {}
        # The oldest connection is first.
        self._unverified: dict[socket.socket, None] = {}
        self._is_closed = False

        self._listener = listener
        self._listener.setblocking(False)
        self._acceptor = threading.Thread(target=self._accept, name="consign-server", daemon=True)
        self._acceptor.start()

    @property
    def is_busy(self) -> bool:
        """After `close`, only a running handler keeps its thread."""
        return bool(self._threads)

    def close(self) -> None:
        """Takes no further request. Running handlers go on."""
        self._is_closed = True
        with suppress(OSError):  # this only wakes the acceptor before its next poll
            socket.create_connection(self._listener.getsockname(), _POLL_SECONDS).close()
        self._acceptor.join()
        self._listener.close()
        with self._lock:
            for connection in self._threads:
                _disconnect(connection)

    def wait_for_a_handler(self, seconds: float) -> None:
        """After `close`, waits up to this long for one of the remaining threads to end."""
        with self._lock:
            thread = next(iter(self._threads.values()), None)
        if thread:
            thread.join(seconds)

    def close_in_fork(self) -> None:
        """Closes a forked process's copies of the sockets. That process has no other thread."""
        for each in (self._listener, *self._threads):
            each.close()

    def _accept(self) -> None:
        with selectors.DefaultSelector() as selector:
            selector.register(self._listener, selectors.EVENT_READ)
            while not self._is_closed:
                try:
                    if selector.select(_POLL_SECONDS) and not self._is_closed:
                        self._start_thread(self._listener.accept()[0])
                except (BlockingIOError, ConnectionError):
                    pass  # the client has given up
                except (OSError, RuntimeError) as error:  # the process has no file descriptor or thread left
                    log.warning("the worker cannot accept a connection from consign: %s", error)
                    time.sleep(1)

    def _start_thread(self, connection: socket.socket) -> None:
        thread = threading.Thread(target=self._serve, args=[connection], name="consign-handler", daemon=True)
        with self._lock:
            if len(self._unverified) >= self._unverified_max:
                oldest = next(iter(self._unverified))
                del self._unverified[oldest]
                _disconnect(oldest)
            self._threads[connection] = thread
            self._unverified[connection] = None
        try:
            thread.start()
        except RuntimeError:
            self._forget(connection)
            raise

    def _forget(self, connection: socket.socket) -> None:
        with self._lock:
            self._unverified.pop(connection, None)
            del self._threads[connection]
            connection.close()

    def _serve(self, connection: socket.socket) -> None:
        def handle_verified(
            message_id: str, event_type: str, body: bytes, headers: Mapping[str, str]
        ) -> Result:
            with self._lock:
                self._unverified.pop(connection, None)
            with self._handlers.admit(event_type):
                try:
                    return self._handle(message_id, event_type, body, headers)
                except BaseException as error:  # such as SystemExit, which the inbox lets through
                    return report_interruption(decode_message(message_id, event_type, headers), error)

        try:
            with self._thread_scope(), suppress(ConnectionError, EOFError):
                connection.setblocking(True)
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                reader = _Reader(connection)
                while not self._is_closed:
                    try:
                        reply = self._endpoint.respond(handle_verified, *reader.read_request())
                    except StuckError as error:
                        reply = Reply(HTTPStatus.SERVICE_UNAVAILABLE, str(error).encode(), _STUCK_SECONDS)
                    connection.sendall(_encode(reply))
        except Exception:
            log.exception("the worker closed a connection after an error, so consign will repeat its push")
        finally:
            self._forget(connection)


class _Reader:
    """Raises EOFError at the end of the connection, and for a malformed request."""

    def __init__(self, connection: socket.socket) -> None:
        self._connection = connection
        self._buffer = bytearray()

    def read_request(self) -> tuple[str, dict[str, str], bytes]:
        while (end := self._buffer.find(b"\r\n\r\n", 0, HEAD_BYTES_MAX)) < 0:
            if len(self._buffer) >= HEAD_BYTES_MAX:
                raise EOFError
            self._receive()
        request_line, *lines = self._take(end + 4)[:end].decode("latin-1").split("\r\n")

        headers = {}
        for line in lines:
            name, _, value = line.partition(":")
            headers[name.lower()] = value.strip(" \t")
        length = headers.get("content-length", "0")
        if "transfer-encoding" in headers or not (length.isdecimal() and len(length) <= 10):
            raise EOFError

        # One byte above the limit makes the endpoint refuse the body. Its rest is read and dropped, because
        # the client may not see the answer before it has sent everything.
        body = self._take(min(int(length), PAYLOAD_BYTES_MAX + 1))
        for rest in range(int(length) - len(body), 0, -_READ_BYTES):
            self._take(min(rest, _READ_BYTES))
        return request_line.partition(" ")[0], headers, body

    def _take(self, length: int) -> bytes:
        while len(self._buffer) < length:
            self._receive()
        taken = bytes(self._buffer[:length])
        del self._buffer[:length]
        return taken

    def _receive(self) -> None:
        received = self._connection.recv(_READ_BYTES)
        if not received:
            raise EOFError
        self._buffer += received


def report_interruption(message: Message, error: BaseException) -> Result:
    line = "the handler of message %.80r of type %.80r was interrupted"
    log.error(line, traceable_id(message), message.type, exc_info=error)
    report_to_sentry(message, error)
    return Result(Outcome.FAILED, f"the attempt failed ({describe(error)})")


def _encode(reply: Reply) -> bytes:
    length = {} if reply.status == HTTPStatus.NO_CONTENT else {"Content-Length": len(reply.text)}
    headers = {**reply.headers, **length}
    lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
    return f"HTTP/1.1 {reply.status.value} {reply.status.phrase}\r\n{lines}\r\n".encode() + reply.text


def _disconnect(connection: socket.socket) -> None:
    """Wakes the connection's thread, which then closes the socket."""
    with suppress(OSError):  # the client has disconnected already
        connection.shutdown(socket.SHUT_RDWR)
