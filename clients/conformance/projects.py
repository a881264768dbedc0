"""Builds and lints the packages, and the programs that use them, in copies outside the checkout."""

import hashlib
import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path

from sqlalchemy import URL

from servers import variable

ROOT = Path(__file__).resolve().parents[2]
WORK = Path(variable("WORK"))
VERSION = "0.3.0"

Command = Sequence[str]

# These flags save CPU time in a JVM that runs for only a few seconds.
JVM = [
    "-XX:TieredStopAtLevel=1",
    "-XX:+UseSerialGC",
    "-XX:+UnlockDiagnosticVMOptions",
    "-XX:-BytecodeVerificationRemote",
]
# Most of Go's time goes into compiling the standard library. crates/cli/tests/chain/languages.rs uses the
# same flags and cache, so that this happens once.
UNOPTIMIZED = "-gcflags=all=-N -l -dwarf=false"
ENVIRONMENT = {
    "CGO_ENABLED": "0",
    "GOCACHE": str(ROOT / "target/tmp/go"),
    "GOFLAGS": "-buildvcs=false",
    "MAVEN_OPTS": " ".join([os.environ.get("MAVEN_OPTS", ""), *JVM]),
    # Keep Prisma from checking for updates, and from downloading its migration engine, which is not used.
    "CHECKPOINT_DISABLE": "1",
    "PRISMA_SCHEMA_ENGINE_BINARY": shutil.which("true") or "",
}
# Linters read beyond their project, so a change in any of these folders repeats all of them.
LINTED = ("clients", "examples", "packaging", "xtask/compare")
# The linters that neither requirements.txt nor a project's own files pin.
HOST_LINTERS = ("node --version", "go version", "javac --version", "mvn --version", "rubocop --version")

# The digest of each project that this process has prepared.
_prepared: dict[str, str] = {}


@dataclass(frozen=True)
class Project:
    """A folder of the repository. Its copy has the same path under WORK, so relative paths keep working."""

    path: str
    build: Sequence[Command] = ()
    lint: Sequence[Command] = ()
    package: "Project | None" = None
    # Puts the artifact into a place that other checkouts write to as well, so `check` always runs this.
    install: Sequence[Command] = ()

    @property
    def folder(self) -> Path:
        return WORK / self.path

    def run(self, command: Command, **variables: str) -> None:
        assert shutil.which(command[0]), f"{self.path} needs `{command[0]}`: install it"
        environment = {**os.environ, **ENVIRONMENT, **variables}
        done = subprocess.run(command, cwd=self.folder, env=environment, capture_output=True, timeout=1200)
        output = (done.stdout + done.stderr).decode(errors="replace")
        assert done.returncode == 0, f"`{shlex.join(command)}` failed in {self.folder}:\n{output}"

    def prepare(self) -> str:
        """Copies and builds the project, unless the last build had the same inputs. Returns their digest."""
        if repr(self) not in _prepared:
            _prepared[repr(self)] = self._build()
        return _prepared[repr(self)]

    def check(self) -> None:
        """Also lints the project, unless this build has passed the same linters on the same files."""
        digest = digest_of((self.prepare(), self.lint, linters_inputs()))
        for command in self.install:
            self.run(command)

        stamp = self._stamp(".linted")
        if stamp.exists() and stamp.read_text() == digest:
            return
        for command in self.lint:
            require_linted(command)
            self.run(command)
        stamp.write_text(digest)

    def _build(self) -> str:
        paths = list_files(self.path)
        # The copy would hide that pip refuses a link out of the package, and that npm and Go leave it out.
        assert not any(path.is_symlink() for path in paths), f"{self.path} has a symbolic link"
        files = read_files(paths, ROOT / self.path)
        digest = digest_of((files, self.build, ENVIRONMENT, self.package and self.package.prepare()))
        stamp = self._stamp()
        if stamp.exists() and stamp.read_text() == digest and self.folder.exists():
            return digest

        stamp.unlink(missing_ok=True)
        self._stamp(".linted").unlink(missing_ok=True)
        shutil.rmtree(self.folder, ignore_errors=True)
        for name, content in files.items():
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_bytes(content)
        for command in self.build:
            self.run(command)
        stamp.parent.mkdir(parents=True, exist_ok=True)
        stamp.write_text(digest)
        return digest

    def _stamp(self, suffix: str = "") -> Path:
        """`run` deletes these files whenever it installs other Python packages."""
        return WORK / "built" / (self.path.replace("/", "-") + suffix)


def list_files(*pathspecs: str) -> list[Path]:
    """Returns the files that git tracks or could add."""
    listing = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", *pathspecs]
    names = subprocess.check_output(listing, cwd=ROOT, text=True).split("\0")
    return [ROOT / name for name in sorted(names) if name]


def read_files(paths: Iterable[Path], folder: Path) -> dict[str, bytes]:
    return {str(path.relative_to(folder)): path.read_bytes() for path in paths if path.is_file()}


def digest_of(inputs: object) -> str:
    return hashlib.sha256(repr(inputs).encode()).hexdigest()


@cache
def linters_inputs() -> str:
    """Returns a digest of the host's linters, of LINTED, and of the root's files, which could be settings."""
    commands = (command.split() for command in HOST_LINTERS)
    environment = {**os.environ, **ENVIRONMENT}
    versions = [subprocess.check_output(each, env=environment) for each in commands if shutil.which(each[0])]
    root_files = (":(glob)*", ":(glob,exclude)*.md", ":(glob,exclude)Cargo.*")
    return digest_of((versions, read_files(list_files(*LINTED, *root_files), ROOT)))


def require_linted(command: Command) -> None:
    for path in (Path(argument) for argument in command):
        is_watched = any(path.is_relative_to(ROOT / folder) for folder in LINTED)
        assert is_watched or ROOT not in path.parents, f"a change of {path} would go unlinted: extend LINTED"


@dataclass(frozen=True)
class Variant:
    """A library for transactions, and the HTTP adapters that its program serves, each under its own path."""

    language: str
    library: str
    adapters: tuple[str, ...]
    program: Project
    # Gets the database's URL after the build. Returns the program's command and its DATABASE_URL.
    launch: Callable[["Variant", URL], tuple[Command, str]]
    databases: tuple[str, ...] = ("postgres", "mysql")
    # Tested on servers only by `cargo xtask test --full`.
    full: bool = False
    # False if handlers get the library's own transaction, so that the package cannot refuse a COMMIT.
    guarded: bool = True
    # For each database, the round trips of a new push whose handler runs one statement.
    round_trips: Mapping[str, int] = field(kw_only=True, hash=False)


def check_in_parallel(chains: Iterable[Sequence[Project]]) -> dict[str, Future[None]]:
    """Checks each language's projects in order, and the languages side by side. The key is the last path."""

    def check(chain: Sequence[Project]) -> None:
        for project in chain:
            project.check()

    with ThreadPoolExecutor(os.cpu_count()) as threads:
        return {chain[-1].path: threads.submit(check, chain) for chain in chains}


def run_ruff(*paths: str) -> list[Command]:
    sources = [str(ROOT / path) for path in paths]
    ruff = [sys.executable, "-m", "ruff"]
    return [[*ruff, "check", "--no-cache", *sources], [*ruff, "format", "--no-cache", "--diff", *sources]]


def lint_python(*paths: str) -> list[Command]:
    sources = [str(ROOT / path) for path in paths]
    mypy = ["env", f"MYPYPATH={ROOT / 'clients/conformance'}", sys.executable, "-m", "mypy"]
    return [*run_ruff(*paths), [*mypy, "--strict", f"--cache-dir={WORK / 'mypy'}", *sources]]


def run_gofmt(*paths: str) -> Command:
    return ["sh", "-c", 'gofmt -d "$@" && test -z "$(gofmt -l "$@")"', "sh", *paths]


def lint_go(*others: str) -> list[Command]:
    return [
        run_gofmt(".", *others),
        *(["go", "vet", UNOPTIMIZED, target] for target in ("./...", *others)),
    ]


NPM_FLAGS = ["--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline", "--loglevel=error"]
# Each pom.xml turns on all of the compiler's warnings, as errors.
MAVEN = ["mvn", "--batch-mode", "--no-transfer-progress", "--quiet"]
GO_BUILD = ["go", "build", UNOPTIMIZED, "-ldflags=-s -w"]


def plain_url(url: URL) -> str:
    """Returns the URL as `mysql://…` or `postgres://…`."""
    scheme = "mysql" if url.get_backend_name() == "mysql" else "postgres"
    return url.set(drivername=scheme).render_as_string(hide_password=False)


def sqlalchemy_url(url: URL) -> str:
    return url.render_as_string(hide_password=False)
