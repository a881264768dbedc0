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


def jdbc_url(url: URL) -> str:
    """Turns off TLS, which is slow in a new JVM, and the short timeouts of PostgreSQL's driver."""
    options = {
        "mysql": {"sslMode": "DISABLED", "allowPublicKeyRetrieval": "true"},
        "postgresql": {"sslmode": "disable", "connectTimeout": "60"},
    }[url.get_backend_name()]
    login = {"user": url.username or "", "password": url.password or ""}
    bare = URL.create(url.get_backend_name(), None, None, url.host, url.port, url.database, options | login)
    return f"jdbc:{bare}"


# These flags save CPU time in a JVM that runs for only a few seconds.
JVM = [
    "-XX:TieredStopAtLevel=1",
    "-XX:+UseSerialGC",
    "-XX:+UnlockDiagnosticVMOptions",
    "-XX:-BytecodeVerificationRemote",
]
JAVAC = ["javac", *(f"-J{flag}" for flag in JVM), "-Xlint:all", "-Werror", "-d", "target/lint"]
JAVA = Language(
    name="java",
    program=lambda name: ["java", *JVM, "-cp", "target/classes:target/dependency/*", "shop.Main", name],
    build=[["mvn", "--batch-mode", "--no-transfer-progress", "compile"]],
    lint=[[*JAVAC, str(EXAMPLES / "idempotency/Order.java")]],  # pom.xml has the same flags
    database_url=jdbc_url,
    environment={"MAVEN_OPTS": " ".join([os.environ.get("MAVEN_OPTS", ""), *JVM])},
)


def go_url(url: URL) -> str:
    if url.get_backend_name() != "mysql":
        return plain_url(url)
    return f"{url.username}:{url.password or ''}@tcp({url.host}:{url.port or 3306})/{url.database}"


# Most of the time goes into compiling the standard library. crates/cli/tests/chain/languages.rs uses the same
# flags and cache, so that this happens once.
UNOPTIMIZED = "-gcflags=all=-N -l -dwarf=false"
ORDER_GO = str(EXAMPLES / "idempotency/order.go")
GO = Language(
    name="go",
    program=lambda name: ["./shop", name],
    build=[["go", "build", UNOPTIMIZED, "-ldflags=-s -w"]],
    lint=[
        ["sh", "-c", 'gofmt -d "$@" && test -z "$(gofmt -l "$@")"', "sh", ".", ORDER_GO],
        ["go", "vet", UNOPTIMIZED, "."],
        ["go", "vet", UNOPTIMIZED, ORDER_GO],
    ],
    environment={"CGO_ENABLED": "0", "GOCACHE": str(ROOT / "target/tmp/go"), "GOFLAGS": "-buildvcs=false"},
    database_url=go_url,
)

LANGUAGES = [
    PYTHON,
    NODE,
    JAVA,
    GO,
]
