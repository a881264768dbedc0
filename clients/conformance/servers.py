"""A test's own database, queues, processes and network links."""

import os
import re
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Literal
from uuid import uuid4

import pika
from pika.adapters.blocking_connection import BlockingChannel
from pika.exceptions import ChannelClosedByBroker
from sqlalchemy import URL, Connection, NullPool, create_engine, make_url, text

DEADLINE_SECONDS = 120
PAUSE_SECONDS = 0.05
DRIVERS = {"mysql": "mysql+pymysql", "postgres": "postgresql+psycopg"}


def variable(name: str) -> str:
    value = os.environ.get(f"CONSIGN_TEST_{name}")
    assert value, f"CONSIGN_TEST_{name} is not set: run `cargo xtask test --only clients`"
    return value


@contextmanager
def reserved_port() -> Iterator[int]:
    """Keeps Linux from giving the port to another test. A server that sets SO_REUSEADDR can listen on it."""
    with socket.socket() as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        yield holder.getsockname()[1]


class Database:
    def __init__(self, kind: str, name: str, template: "Database | None" = None) -> None:
        self.is_mysql = kind == "mysql"
        driver = DRIVERS["mysql" if self.is_mysql else "postgres"]
        server = make_url(variable(f"{kind.upper()}_URL")).set(drivername=driver)
        self.url = server.set(database=name)
        self._server = create_engine(server, isolation_level="AUTOCOMMIT", poolclass=NullPool)
        self._engine = create_engine(self.url)
        source = f"TEMPLATE {template.url.database}" if template else ""
        with self._server.connect() as connection:
            connection.execute(text(f"CREATE DATABASE {name} {source}"))

    def disconnect_all(self) -> None:
        """Waits until no session is left, because PostgreSQL copies only a database without any."""
        self._engine.dispose()
        sessions = text(f"SELECT count(*) FROM pg_stat_activity WHERE datname = '{self.url.database}'")
        with self._server.connect() as connection:
            Processes().until("the end of all sessions", lambda: connection.scalar(sessions), 0)

    def drop(self) -> None:
        self._engine.dispose()
        force = "" if self.is_mysql else "WITH (FORCE)"
        with self._server.connect() as connection:
            connection.execute(text(f"DROP DATABASE {self.url.database} {force}"))

    def rows(self, sql: str, isolation: str = "READ COMMITTED") -> list[tuple[Any, ...]]:
        with self._engine.connect().execution_options(isolation_level=isolation) as connection:
            return [tuple(row) for row in connection.execute(text(sql))]

    def execute(self, *statements: str) -> None:
        with self._engine.begin() as connection:
            for statement in statements:
                connection.execute(text(statement))

    def open_to_http_api(self, schema: str) -> None:
        """Gives each new table of a PostgreSQL schema to the role web_anon, which all tests share."""
        self.execute(
            "DO $$ BEGIN CREATE ROLE web_anon; "
            "EXCEPTION WHEN duplicate_object OR unique_violation THEN NULL; END $$",
            f"CREATE SCHEMA IF NOT EXISTS {schema}",
            f"GRANT USAGE ON SCHEMA {schema} TO web_anon",
            f"ALTER DEFAULT PRIVILEGES IN SCHEMA {schema} GRANT ALL ON TABLES TO web_anon",
        )

    def tables_open_to_http_api(self) -> set[str]:
        sql = "SELECT table_name FROM information_schema.table_privileges WHERE grantee = 'web_anon'"
        return {table for (table,) in self.rows(sql)}

    @contextmanager
    def read_only(self) -> Iterator[None]:
        """On PostgreSQL, only the sessions that start inside the block are read-only."""
        setting = "READ ONLY = {}" if self.is_mysql else "SET default_transaction_read_only = {}"
        with self._server.connect() as connection:
            connection.execute(text(f"ALTER DATABASE {self.url.database} {setting.format(1)}"))
            try:
                yield
            finally:
                connection.execute(text(f"ALTER DATABASE {self.url.database} {setting.format(0)}"))

    @contextmanager
    def account(self, grants: Mapping[str, str], schema: str) -> Iterator[URL]:
        """Creates an account with the given privileges on each table, and gives its URL."""
        name = f"user_{uuid4().hex[:12]}"
        # MySQL's drivers need TLS or an RSA library to send a password.
        password = "" if self.is_mysql else name
        if self.is_mysql:
            self.execute(f"CREATE USER {name} IDENTIFIED BY '{password}'")
        else:
            self.execute(
                f"CREATE USER {name} PASSWORD '{password}'", f"GRANT USAGE ON SCHEMA {schema} TO {name}"
            )
        try:
            self.execute(*(f"GRANT {rights} ON {table} TO {name}" for table, rights in grants.items()))
            yield self.url.set(username=name, password=password)
        finally:
            self.execute(*([] if self.is_mysql else [f"DROP OWNED BY {name}"]), f"DROP USER {name}")

    @contextmanager
    def holding(self, lock: str) -> Iterator[Connection]:
        """Runs a statement that takes a lock, and holds the lock until the block ends."""
        with self._engine.connect() as connection:
            connection.detach()  # only closing the connection releases MySQL's table locks
            connection.execute(text(lock))
            yield connection

    def waiting(self, statement: str) -> int:
        """Returns the number of sessions in a statement that matches the LIKE pattern."""
        # The list in information_schema fails with error 3854 while any session's statement has an emoji.
        mysql = """SELECT 1 FROM performance_schema.processlist
            WHERE db = DATABASE() AND id <> CONNECTION_ID() AND info LIKE"""
        postgres = """SELECT 1 FROM pg_stat_activity
            WHERE datname = current_database() AND wait_event_type = 'Lock' AND query ILIKE"""
        return len(self.rows(f"{mysql if self.is_mysql else postgres} '{statement}'"))


class Broker:
    def __init__(self) -> None:
        self.url = variable("RABBITMQ4_URL")
        parameters = pika.URLParameters(self.url)
        parameters.heartbeat = 0
        parameters.socket_timeout = parameters.stack_timeout = DEADLINE_SECONDS
        self.connection = pika.BlockingConnection(parameters)
        self._channel = self._open()

    def _open(self) -> BlockingChannel:
        channel = self.connection.channel()
        channel.confirm_delivery()
        return channel

    def publish(self, exchange: str, key: str, message_id: str | None, body: bytes) -> None:
        properties = pika.BasicProperties(message_id=message_id, type="OrderPaid", delivery_mode=2)
        self._channel.basic_publish(exchange, key, body, properties, mandatory=True)

    def counts(self, queue: str) -> tuple[int | None, int | None] | None:
        """Returns the numbers of consumers and of ready messages, or None if the queue does not exist."""
        try:
            state = self._channel.queue_declare(queue, passive=True).method
        except ChannelClosedByBroker:
            self._channel = self._open()
            return None
        return state.consumer_count, state.message_count

    def take(self, queue: str) -> list[bytes]:
        """Removes the ready messages and returns their bodies."""
        bodies = []
        while (body := self._channel.basic_get(queue, auto_ack=True)[2]) is not None:
            bodies.append(body)
        return bodies

    def delete(self, exchange: str, queues: Sequence[str]) -> None:
        channel = self._open()
        for queue in queues:
            channel.queue_delete(queue)
        channel.exchange_delete(exchange)


class Processes:
    """The processes of one test. Their output is captured by pytest, which shows it after a failure."""

    def __init__(self, pause_seconds_max: float = PAUSE_SECONDS) -> None:
        """`until` pauses for a tenth of the time that it has waited, up to this limit."""
        self._pause_seconds_max = pause_seconds_max
        self._started: list[subprocess.Popen[bytes]] = []
        self._services: list[subprocess.Popen[bytes]] = []

    def start(
        self,
        command: Sequence[str],
        folder: Path,
        variables: Mapping[str, str],
        *,
        service: bool = True,
        piped: bool = False,
    ) -> subprocess.Popen[bytes]:
        """Starts a process. If a service exits by itself, the next wait fails."""
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("CONSIGN_")}
        pipe = subprocess.PIPE if piped else None
        process = subprocess.Popen(
            command, cwd=folder, env={**inherited, **variables}, stdin=pipe, stdout=pipe
        )
        self._started.append(process)
        if service:
            self._services.append(process)
        return process

    def kill(self, process: subprocess.Popen[bytes]) -> None:
        self._services.remove(process)
        assert process.poll() is None, f"{process.args!r} exited before the kill"
        process.kill()
        process.wait()

    def wait_for_exit(self, process: subprocess.Popen[bytes]) -> int:
        self._services.remove(process)
        return process.wait(DEADLINE_SECONDS)

    def kill_all(self) -> None:
        for process in self._started:
            process.kill()
            process.wait()

    def until(self, what: str, read: Callable[[], object], expected: object = True) -> None:
        started = time.monotonic()
        while (value := read()) != expected:
            for process in self._services:
                assert process.poll() is None, f"{process.args!r} exited while the test waited for {what}"
            waited = time.monotonic() - started
            assert waited < DEADLINE_SECONDS, f"waited for {what}: expected {expected!r}, got {value!r}"
            time.sleep(min(max(waited / 10, PAUSE_SECONDS), self._pause_seconds_max))


class Link:
    """A TCP proxy that simulates an outage for one program. It can read only connections without TLS."""

    COMMIT = re.compile(rb"(?<![a-z_])commit(?![a-z])", re.IGNORECASE)
    LATENCY_SECONDS = 0.02

    def __init__(self, host: str, port: int) -> None:
        self._server = (host, port)
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._sockets: list[socket.socket] = []
        self._lock = threading.Lock()
        self._is_up = True
        self.port: int = self._listener.getsockname()[1]
        self._commit_to_lose: Literal["request", "reply"] | None = None
        self._awaiting_reply: socket.socket | None = None
        self.lost_commits = 0
        self._round_trips: list[bytes] | None = None
        self._unanswered: dict[socket.socket, bytes] = {}
        threading.Thread(target=self._accept, daemon=True).start()

    def cut(self) -> None:
        """Closes all connections, and closes new ones until `restore`."""
        with self._lock:
            self._is_up = False
            self._shut(*self._sockets)

    def restore(self) -> None:
        self._is_up = True

    def lose_commit(self, part: Literal["request", "reply"]) -> None:
        """Closes the connection of the next COMMIT, before the server gets it or instead of its reply."""
        self._commit_to_lose = part

    @contextmanager
    def recording(self) -> Iterator[list[bytes]]:
        """Gives a list that gets the requests of each round trip.

        Replies are late meanwhile, so that requests which do not wait for each other count as one round trip.
        """
        self._unanswered.clear()
        self._round_trips = []
        try:
            yield self._round_trips
        finally:
            self._round_trips = None

    def close(self) -> None:
        self.cut()
        self._shut(self._listener)
        for each in (self._listener, *self._sockets):
            each.close()

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                with self._lock:
                    if not self._is_up:
                        client.close()
                        continue
                    server = socket.create_connection(self._server)
                    self._sockets += (client, server)
                for ends in ((client, server, True), (server, client, False)):
                    threading.Thread(target=self._copy, args=ends, daemon=True).start()

    def _copy(self, source: socket.socket, target: socket.socket, is_request: bool) -> None:
        with suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(65536):
                is_lost = source is self._awaiting_reply
                if is_request and self._commit_to_lose and self.COMMIT.search(data):
                    is_lost, self._commit_to_lose = self._commit_to_lose == "request", None
                    self._awaiting_reply = None if is_lost else target
                if is_lost:
                    self.lost_commits += 1
                    break
                if (round_trips := self._round_trips) is not None:
                    if is_request:
                        self._unanswered[target] = self._unanswered.get(target, b"") + data
                    elif source in self._unanswered:
                        time.sleep(self.LATENCY_SECONDS)
                        round_trips.append(self._unanswered.pop(source, b""))
                target.sendall(data)
        self._shut(source, target)

    @staticmethod
    def _shut(*sockets: socket.socket) -> None:
        for each in sockets:
            with suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)
