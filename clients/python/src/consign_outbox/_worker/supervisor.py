"""Runs the server and the child together, or an operator's command."""

import math
import os
import secrets
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, nullcontext, suppress
from types import FrameType
from typing import Any

from .._duration import seconds
from .._log import log
from .._registration import Registration
from .._result import Result, RetryLater
from .child import Consign, configured, find_binary
from .config import EXAMPLE_ENDPOINT, Config, derive_config, describe_worker
from .handlers import RunningHandlers
from .options import INVALID_USAGE, Invocation, ReportedError, WorkerError
from .probe import FindsProbe, require_probe
from .server import Scope, Server, listen
from .store import Store

# A signal handler must not take a lock, so it only records the signal, and the supervisor polls.
_POLL_SECONDS = 0.05
# `timeout` and some launchers signal a process and then its group, which is one request to stop.
_SAME_SIGNAL_SECONDS = 0.1
# A handler that outlasts the child's drain has already exceeded its timeout.
_SECONDS_AFTER_DRAIN = 5

_running: set["Supervisor"] = set()


class Supervisor:
    def __init__(self, name: str, handlers: Mapping[str, Registration], invocation: Invocation) -> None:
        _require_handlers(handlers, invocation)
        self._name = name
        self._handlers = handlers
        self._invocation = invocation
        self._signals: list[int] = []
        self._stopped_at = -math.inf
        self._former_handlers: dict[int, Any] = {}
        self._health_listener: socket.socket | None = None
        self._running_handlers: RunningHandlers | None = None
        self._server: Server | None = None
        self._child: subprocess.Popen[bytes] | None = None
        # With raise_errors, the first one ends the worker.
        self._errors: list[Exception] = []

    @contextmanager
    def serving_health(self) -> Iterator[None]:
        """Also surrounds the wait for the database, which a restart of the worker would not shorten."""

        def is_stuck() -> bool:
            return self._running_handlers is not None and self._running_handlers.are_all_overdue()

        port = None if self._invocation.command else self._invocation.options.get("health_port")
        if port is None:
            yield
            return

        from .health import serving_health  # http.server takes long to import

        with serving_health(port, is_stuck) as self._health_listener:
            yield

    @contextmanager
    def catching_signals(self) -> Iterator[None]:
        """Python allows signal handlers only in the main thread."""
        if threading.current_thread() is threading.main_thread():
            for number in (signal.SIGINT, signal.SIGTERM):
                self._former_handlers[number] = signal.signal(number, self.stop)
        _running.add(self)
        try:
            yield
        finally:
            _running.discard(self)
            self._restore_signals()

    def stop(self, number: int = signal.SIGTERM, _: FrameType | None = None) -> None:
        """The first call starts the drain, and the second ends it."""
        now = time.monotonic()
        if now - self._stopped_at > _SAME_SIGNAL_SECONDS:
            self._stopped_at = now
            self._signals.append(number)

    def run(
        self,
        store: Store,
        handle: Callable[..., Result],
        finds_probe: FindsProbe | None,
        thread_scope: Scope = nullcontext,
    ) -> None:
        """`handle` takes a push and `timeout`. Without `finds_probe`, handlers may use another database."""
        invocation = self._invocation
        binary = find_binary(invocation.options.get("binary"))
        worker = describe_worker(self._name, self._handlers, invocation, store)
        if invocation.prints_config:
            print(derive_config(binary, worker, EXAMPLE_ENDPOINT).text, end="")
            return

        # An operator's command gets a server too, because `doctor` checks that the endpoint is reachable.
        listener, endpoint = listen()
        with listener:
            config = derive_config(binary, worker, endpoint)
            with (
                self._serving(listener, config, handle, thread_scope) as server,
                configured(binary, config.text, server.secret, store.url, invocation) as consign,
            ):
                if invocation.command:
                    self._run_command(consign)
                else:
                    _warn_of_small_pool(store.pool_size, config.concurrency)
                    self._run_worker(consign, finds_probe, thread_scope)

    @contextmanager
    def _serving(
        self, listener: socket.socket, config: Config, handle: Callable[..., Result], thread_scope: Scope
    ) -> Iterator[Server]:
        def handle_push(message_id: Any, event_type: Any, *rest: Any) -> Result:
            timeout = config.type_timeout_seconds.get(event_type, config.timeout_seconds)
            result = handle(message_id, event_type, *rest, timeout=timeout)
            is_failure = not isinstance(result.error, RetryLater)
            if result.error is not None and is_failure and self._invocation.options.get("raise_errors"):
                self._errors.append(result.error)
                if not self._signals:
                    self.stop()
            return result

        handlers = self._running_handlers = RunningHandlers(
            config.concurrency, config.timeout_seconds, config.type_timeout_seconds
        )
        server = self._server = Server(listener, handle_push, thread_scope, handlers)

        try:
            yield server
        except ReportedError:
            if not self._errors:  # otherwise consign only reports the work that the error has left
                raise
        finally:
            server.close()
            self._wait_for_handlers(server, handlers.longest_timeout_seconds)
        if self._errors:
            raise self._errors[0]

    def _run_command(self, consign: Consign) -> None:
        child = consign.start_attached(self._invocation.command)
        for _ in _poll_until_exit(child):
            if self._signals:
                child.send_signal(self._signals.pop())
        _check_exit(self._invocation.command[0], child.returncode)

    def _run_worker(self, consign: Consign, finds_probe: FindsProbe | None, thread_scope: Scope) -> None:
        options = self._invocation.options
        if options.get("create_tables"):
            self._supervise(consign, ["migrate"])

        arguments = ["run", "--worker", *(["--take-over"] if options.get("take_over") else [])]
        if until_idle := options.get("until_idle"):
            arguments.append("--until-idle")
            if until_idle is not True:
                arguments.append(f"--timeout={math.ceil(seconds('until_idle', until_idle))}s")

        if finds_probe and not self._signals:
            value = secrets.token_hex(16)
            self._supervise(consign, [*arguments, f"--probe={value}"])
            self._check_probe(finds_probe, value, thread_scope)

        if not self._signals:
            self._supervise(consign, arguments)
        if not (self._signals or until_idle):
            raise WorkerError(
                "consign has stopped, although the worker was not asked to: start the worker again"
            )

    def _check_probe(self, finds_probe: FindsProbe, value: str, thread_scope: Scope) -> None:
        """Reads in a new thread, as a handler does, and stops waiting for a hanging pool at a signal."""
        errors: list[Exception] = []

        def check() -> None:
            try:
                with thread_scope():
                    require_probe(finds_probe, value)
            except Exception as error:
                errors.append(error)

        if self._signals:
            return
        thread = threading.Thread(target=check, name="consign-probe", daemon=True)
        thread.start()
        while thread.is_alive() and not self._signals:
            thread.join(_POLL_SECONDS)
        if errors:
            raise errors[0]

    def _supervise(self, consign: Consign, arguments: list[str]) -> None:
        child = self._child = consign.start_detached(arguments)
        assert child.stdin
        is_draining = False
        try:
            for _ in _poll_until_exit(child):
                if len(self._signals) > 1:
                    raise WorkerError(
                        "stopped at once by a second signal: unfinished events will be delivered again",
                        128 + self._signals[-1],
                    )
                if self._signals and not is_draining:
                    is_draining = True
                    with suppress(OSError):  # the child has just exited
                        child.stdin.write(b"\n")
        finally:
            child.kill()
            child.wait()
            child.stdin.close()

        # systemd signals all processes of a service, and a child that is still starting has no handler yet.
        if -child.returncode not in self._signals:
            _check_exit(arguments[0], child.returncode)

    def _wait_for_handlers(self, server: Server, timeout_seconds: float) -> None:
        deadline = time.monotonic() + (_SECONDS_AFTER_DRAIN if self._signals else timeout_seconds)
        while server.is_busy and len(self._signals) < 2:
            if time.monotonic() > deadline:
                log.warning(
                    "the worker stops with handlers still running: their events will be delivered again"
                )
                return
            server.wait_for_a_handler(_POLL_SECONDS)

    def _restore_signals(self) -> None:
        for number, handler in self._former_handlers.items():
            signal.signal(number, signal.SIG_DFL if handler is None else handler)

    def _release_in_fork(self) -> None:
        """A copy of the pipe would keep the child running, and our signal handlers would hide SIGTERM."""
        self._restore_signals()
        if self._health_listener:
            self._health_listener.close()
        if self._server:
            self._server.close_in_fork()
        if self._child and self._child.stdin:
            self._child.stdin.close()


def _poll_until_exit(child: subprocess.Popen[bytes]) -> Iterator[None]:
    """Yields at each poll, and ends as soon as the child does. `Popen.wait` with a timeout would be late."""
    waiter = threading.Thread(target=child.wait, name="consign-child", daemon=True)
    waiter.start()
    while child.returncode is None:
        yield
        waiter.join(_POLL_SECONDS)


def _require_handlers(handlers: Mapping[str, Registration], invocation: Invocation) -> None:
    for types in invocation.chosen_types.values():
        if unknown := [each for each in types if each not in handlers]:
            raise WorkerError(
                f"cannot choose the event type {unknown[0]!r}, because it has no handler or task: "
                f"use one of {', '.join(sorted(handlers))}",
                INVALID_USAGE,
            )


def _warn_of_small_pool(pool_size: int | None, concurrency: int) -> None:
    if pool_size is not None and pool_size < concurrency:
        log.warning(
            "the worker runs %d handlers at once, but the pool has at most %d connections, so handlers will "
            "wait for each other: enlarge the pool, or lower the option concurrency",
            concurrency,
            pool_size,
        )


def _check_exit(command: str, code: int) -> None:
    if code < 0:
        raise WorkerError(f"`consign {command}` was ended by signal {-code}", 128 - code)
    if code > 0:
        raise ReportedError(f"`consign {command}` exited with code {code}, and has printed the reason", code)


def _release_all_in_fork() -> None:
    while _running:
        _running.pop()._release_in_fork()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_release_all_in_fork)
