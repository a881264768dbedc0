"""Builds and lints the packages, and the programs that use them, in copies outside the checkout."""

import hashlib
import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from sqlalchemy import URL

from servers import variable

ROOT = Path(__file__).resolve().parents[2]
WORK = Path(variable("WORK"))
VERSION = "0.1.0"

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


@dataclass(frozen=True)
class Project:
    """A folder of the repository. Its copy has the same path under WORK, so relative paths keep working."""

    path: str
    build: Sequence[Command] = ()
    lint: Sequence[Command] = ()
    package: "Project | None" = None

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
        source = ROOT / self.path
        listing = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
        names = subprocess.check_output(listing, cwd=source, text=True).split("\0")
        # The copy would hide that pip refuses a link out of the package, and that npm and Go leave it out.
        assert not any((source / name).is_symlink() for name in names), f"{self.path} has a symbolic link"
        files = {name: (source / name).read_bytes() for name in sorted(names) if (source / name).is_file()}
        inputs = (files, self.build, self.package and self.package.prepare())
        digest = hashlib.sha256(repr(inputs).encode()).hexdigest()
        stamp = WORK / "built" / self.path.replace("/", "-")
        if stamp.exists() and stamp.read_text() == digest and self.folder.exists():
            return digest
        stamp.unlink(missing_ok=True)
        shutil.rmtree(self.folder, ignore_errors=True)
        for name, content in files.items():
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_bytes(content)
        for command in self.build:
            self.run(command)
        stamp.parent.mkdir(parents=True, exist_ok=True)
        stamp.write_text(digest)
        return digest

    def check(self) -> None:
        self.prepare()
        for command in self.lint:
            self.run(command)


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


def lint_node(path: str) -> list[Command]:
    """All TypeScript is linted with the package's ESLint and its settings. The build has run tsc."""
    eslint = [
        str(NODE.folder / "node_modules/.bin/eslint"),
        "--config",
        str(NODE.folder / "eslint.config.js"),
    ]
    return [["env", "-C", str(WORK), *eslint, "--max-warnings=0", f"{path}/src"]]


def lint_go(*others: str) -> list[Command]:
    return [
        ["sh", "-c", 'gofmt -d "$@" && test -z "$(gofmt -l "$@")"', "sh", ".", *others],
        *(["go", "vet", UNOPTIMIZED, target] for target in ("./...", *others)),
    ]


UV = [sys.executable, "-m", "uv", "--quiet"]
WHEEL = f"dist/consign_outbox-{VERSION}-py3-none-any.whl"
NPM_FLAGS = ["--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline", "--loglevel=error"]
NPM_INSTALL = [
    "npm",
    "install",
    "--no-save",
    *NPM_FLAGS,
    str(WORK / f"clients/node/consign-outbox-{VERSION}.tgz"),
]
# Each pom.xml turns on all of the compiler's warnings, as errors.
MAVEN = ["mvn", "--batch-mode", "--no-transfer-progress", "--quiet"]
GO_BUILD = ["go", "build", UNOPTIMIZED, "-ldflags=-s -w"]

PYTHON = Project(
    "clients/python",
    build=[
        [*UV, "build", "--python", sys.executable, "--no-build-isolation"],
        [*UV, "pip", "install", "--python", sys.executable, "--reinstall", WHEEL],
    ],
    lint=[
        *lint_python("clients/python/src"),
        # Without site-packages, to show that every framework is optional.
        ["env", f"PYTHONPATH={WHEEL}", sys.executable, "-S", "-c", "import consign_outbox.testing"],
    ],
)
NODE = Project("clients/node", build=[["npm", "ci", *NPM_FLAGS], ["npm", "pack", "--loglevel=warn"]])
JAVA = Project(
    "clients/java",
    build=[[*MAVEN, "install"]],
    # One run covers the conformance program and the examples too, because Maven starts slowly.
    lint=[[*MAVEN, "checkstyle:check", f"-Dcheckstyle.repository={ROOT}"]],
)
# The artifact of a Go module is its source.
GO = Project("clients/go", lint=lint_go())

PROGRAMS = {
    "python": Project("clients/conformance/python", lint=lint_python("clients/conformance"), package=PYTHON),
    "node": Project(
        "clients/conformance/node",
        build=[NPM_INSTALL, ["npm", "run", "build"]],
        lint=[[*lint_node("clients/conformance/node")[0], "clients/node/src"]],
        package=NODE,
    ),
    "java": Project("clients/conformance/java", build=[[*MAVEN, "compile"]], package=JAVA),
    # Only this module has the driver that order.go needs.
    "go": Project(
        "clients/conformance/go",
        build=[GO_BUILD],
        lint=lint_go(str(ROOT / "examples/idempotency/order.go")),
        package=GO,
    ),
}


def plain_url(url: URL) -> str:
    """Returns the URL as `mysql://…` or `postgres://…`."""
    scheme = "mysql" if url.get_backend_name() == "mysql" else "postgres"
    return url.set(drivername=scheme).render_as_string(hide_password=False)


def sqlalchemy_url(url: URL) -> str:
    return url.render_as_string(hide_password=False)


def jdbc_url(url: URL) -> str:
    """Turns off TLS, which is slow in a new JVM, and the short timeouts of PostgreSQL's driver."""
    options = {
        "mysql": {"sslMode": "DISABLED", "allowPublicKeyRetrieval": "true"},
        # A prepared COMMIT would be invisible to `Link.lose_commit`.
        "postgresql": {"sslmode": "disable", "connectTimeout": "60", "prepareThreshold": "0"},
    }[url.get_backend_name()]
    login = {"user": url.username or "", "password": url.password or ""}
    bare = URL.create(url.get_backend_name(), None, None, url.host, url.port, url.database, options | login)
    return f"jdbc:{bare}"
