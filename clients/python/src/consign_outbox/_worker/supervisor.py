"""Runs the server and the child together, or an operator's command."""

import math
import os
import secrets
import signal
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext, suppress
from types import FrameType
from typing import Any

from .._duration import seconds
from .._http import Handle
from .._log import log
from .child import Consign, configured, find_binary
from .config import EXAMPLE_ENDPOINT, write_config
from .options import Invocation, ReportedError, WorkerError
from .probe import FindsProbe, require_probe
from .server import Scope, Server
from .store import Store

# A signal handler must not take a lock, so it only records the signal, and the supervisor polls.
_POLL_SECONDS = 0.05
# `timeout` and some launchers signal a process and then its group, which is one request to stop.
_SAME_SIGNAL_SECONDS = 0.1
# A handler that outlasts the child's drain has already exceeded its timeout.
_SECONDS_AFTER_DRAIN = 5

_running: set["Supervisor"] = set()


class Supervisor:
    def __init__(self, name: str, invocation: Invocation, store: Store) -> None:
        self._name = name
        self._invocation = invocation
        self._store = store
        self._signals: list[int] = []
        self._stopped_at = -math.inf
        self._former_handlers: dict[int, Any] = {}
        self._server: Server | None = None
        self._child: subprocess.Popen[bytes] | None = None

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

    def run(self, handle: Handle, finds_probe: FindsProbe | None, thread_scope: Scope = nullcontext) -> None:
        """Without `finds_probe`, the handlers may use another database than consign."""
        invocation = self._invocation
        if invocation.prints_config:
            print(write_config(self._name, invocation, self._store, EXAMPLE_ENDPOINT), end="")
            return

        binary = find_binary(invocation.options.get("binary"))
        # An operator's command gets a server too, because `doctor` checks that the endpoint is reachable.
        server = self._server = Server(
            handle, thread_scope, invocation.concurrency, invocation.timeout_seconds
        )
        try:
            config = write_config(self._name, invocation, self._store, server.url)
            with configured(binary, config, server.secret, self._store.url, invocation.program) as consign:
                if invocation.command:
                    self._run_command(consign)
                else:
                    self._run_worker(consign, finds_probe, thread_scope)
        finally:
            server.close()
            self._wait_for_handlers(server)

    def _run_command(self, consign: Consign) -> None:
        child = consign.start_attached(self._invocation.command)
        while child.poll() is None:
            if self._signals:
                child.send_signal(self._signals.pop())
            time.sleep(_POLL_SECONDS)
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
            while child.poll() is None:
                if len(self._signals) > 1:
                    raise WorkerError(
                        "stopped at once by a second signal: unfinished events will be delivered again",
                        128 + self._signals[-1],
                    )
                if self._signals and not is_draining:
                    is_draining = True
                    with suppress(OSError):  # the child has just exited
                        child.stdin.write(b"\n")
                time.sleep(_POLL_SECONDS)
        finally:
            child.kill()
            child.wait()
            child.stdin.close()

        # systemd signals all processes of a service, and a child that is still starting has no handler yet.
        if -child.returncode not in self._signals:
            _check_exit(arguments[0], child.returncode)

    def _wait_for_handlers(self, server: Server) -> None:
        deadline = time.monotonic() + (
            _SECONDS_AFTER_DRAIN if self._signals else self._invocation.timeout_seconds
        )
        while server.is_busy and len(self._signals) < 2:
            if time.monotonic() > deadline:
                log.warning(
                    "the worker stops with handlers still running: their events will be delivered again"
                )
                return
            time.sleep(_POLL_SECONDS / 5)

    def _restore_signals(self) -> None:
        for number, handler in self._former_handlers.items():
            signal.signal(number, signal.SIG_DFL if handler is None else handler)

    def _release_in_fork(self) -> None:
        """A copy of the pipe would keep the child running, and our signal handlers would hide SIGTERM."""
        self._restore_signals()
        if self._server:
            self._server.close_in_fork()
        if self._child and self._child.stdin:
            self._child.stdin.close()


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
