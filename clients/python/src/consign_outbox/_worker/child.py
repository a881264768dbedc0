"""Finds the consign binary, and starts it with the derived config."""

import importlib.metadata
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from .options import Invocation, WorkerError

COMMAND_PACKAGE = "consign-outbox-cli"
# The config from `consign worker-config` names this file and this variable.
KEY_FILE = "webhook.key"
URL_VARIABLE = "DATABASE_URL"


@dataclass(frozen=True)
class Consign:
    binary: str
    environment: Mapping[str, str] = field(repr=False)

    def start_attached(self, arguments: Sequence[str]) -> subprocess.Popen[bytes]:
        """Starts an operator's command, which can use the terminal."""
        return subprocess.Popen([self.binary, *arguments], env=self.environment)

    def start_detached(self, arguments: Sequence[str]) -> subprocess.Popen[bytes]:
        """Starts a process that a terminal's Ctrl-C does not reach.

        Any input makes it drain. It exits at once at the end of its input, so it cannot outlive this process,
        even after SIGKILL.
        """
        flags = 0
        if sys.platform == "win32":
            flags = subprocess.CREATE_NEW_PROCESS_GROUP
        return subprocess.Popen(
            [self.binary, *arguments],
            env=self.environment,
            stdin=subprocess.PIPE,
            bufsize=0,
            start_new_session=True,
            creationflags=flags,
        )


@contextmanager
def configured(binary: str, config: str, secret: str, url: str, invocation: Invocation) -> Iterator[Consign]:
    # A TemporaryDirectory would also be removed at the exit of a process that a handler has forked.
    folder = Path(tempfile.mkdtemp(prefix="consign-"))
    try:
        for name, text in (("consign.toml", config), (KEY_FILE, secret)):
            (folder / name).touch(0o600)
            (folder / name).write_text(text, encoding="utf-8")
        variables = {
            URL_VARIABLE: url,
            "CONSIGN_CONFIG": str(folder / "consign.toml"),
            "CONSIGN_COMMAND": invocation.program,
            # Makes `migrate` refuse an outbox that the worker would refuse.
            "CONSIGN_OWN_OUTBOX_ONLY": "" if invocation.options.get("take_over") else "1",
        }
        yield Consign(binary, os.environ | variables)
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def find_binary(given: str | os.PathLike[str] | None) -> str:
    binary = os.fspath(given) if given else _find_packaged() or shutil.which("consign")
    if binary is None:
        raise WorkerError(
            f"cannot find the consign binary: install the package {COMMAND_PACKAGE}, or put it on the PATH"
        )
    return binary


def _find_packaged() -> str | None:
    """The PATH lacks a virtual environment that is not activated, as under systemd or cron."""
    with suppress(importlib.metadata.PackageNotFoundError):
        for file in importlib.metadata.files(COMMAND_PACKAGE) or ():
            if file.name in ("consign", "consign.exe") and os.path.isfile(file.locate()):
                return os.path.normpath(file.locate())
    return None
