"""How to build, lint and start the shop of each language."""

import hashlib
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from sqlalchemy import URL

ROOT = Path(__file__).resolve().parents[2]
EXAMPLES = ROOT / "examples"
WORK = ROOT / "target" / "examples"

Command = Sequence[str]


def plain_url(url: URL) -> str:
    """Returns the URL as `mysql://…` or `postgres://…`."""
    scheme = "mysql" if url.get_backend_name() == "mysql" else "postgres"
    return url.set(drivername=scheme).render_as_string(hide_password=False)


def sqlalchemy_url(url: URL) -> str:
    return url.render_as_string(hide_password=False)


@dataclass(frozen=True)
class Language:
    """Every command runs in a copy of `examples/NAME`, so that builds leave the checkout clean."""

    name: str
    # Returns the command for "produce", "consume" or "receive". It must start the program itself and not a
    # wrapper such as `go run`, because the tests kill it.
    program: Callable[[str], Command]
    build: Sequence[Command] = ()
    lint: Sequence[Command] = ()
    # Spells DATABASE_URL for the programs.
    database_url: Callable[[URL], str] = plain_url
    environment: Mapping[str, str] = field(default_factory=dict)

    @property
    def folder(self) -> Path:
        return WORK / self.name

    def run(self, command: Command) -> None:
        assert shutil.which(command[0]), f"examples/{self.name} needs `{command[0]}`: install it"
        environment = {**os.environ, **self.environment}
        subprocess.run(command, cwd=self.folder, env=environment, check=True, timeout=1200)

    def prepare(self) -> None:
        """Copies and builds the example, unless the last build had the same sources and commands."""
        source = EXAMPLES / self.name
        listing = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
        names = subprocess.check_output(listing, cwd=source, text=True).split("\0")
        files = {name: (source / name).read_bytes() for name in sorted(names) if (source / name).is_file()}
        digest = hashlib.sha256(repr((files, self.build)).encode()).hexdigest()
        stamp = WORK / f"{self.name}.built"
        if stamp.exists() and stamp.read_text() == digest and self.folder.exists():
            return
        stamp.unlink(missing_ok=True)
        shutil.rmtree(self.folder, ignore_errors=True)
        for name in files:
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source / name, self.folder / name)
        for command in self.build:
            self.run(command)
        stamp.write_text(digest)


# These tests run in the example's own virtual environment, and are linted with it.
PYTHON_SOURCES = [str(EXAMPLES / path) for path in ("python", "tests", "idempotency/order.py")]
PYTHON = Language(
    name="python",
    program=lambda name: [sys.executable, f"{name}.py"],
    lint=[
        [sys.executable, "-m", "ruff", "check", "--no-cache", *PYTHON_SOURCES],
        [sys.executable, "-m", "ruff", "format", "--no-cache", "--diff", *PYTHON_SOURCES],
        [sys.executable, "-m", "mypy", "--strict", f"--cache-dir={WORK / 'mypy'}", *PYTHON_SOURCES],
    ],
    database_url=sqlalchemy_url,
)


def node_url(url: URL) -> str:
    """Prisma's MySQL driver waits only a second for a connection, which is too short on a busy machine."""
    patient = {"connectTimeout": "60000", "acquireTimeout": "90000"}
    return plain_url(url.update_query_dict(patient) if url.get_backend_name() == "mysql" else url)


NODE = Language(
    name="node",
    program=lambda name: ["node", f"dist/{name}.js"],
    build=[["npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund"], ["npm", "run", "build"]],
    lint=[["npm", "run", "lint"]],  # the build has run tsc
    database_url=node_url,
    # Keep Prisma from checking for updates, and from downloading its migration engine, which is not used.
    environment={"CHECKPOINT_DISABLE": "1", "PRISMA_SCHEMA_ENGINE_BINARY": shutil.which("true") or ""},
)

LANGUAGES = [
    PYTHON,
    NODE,
]
