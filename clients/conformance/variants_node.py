"""How to build, lint and start the Node package and its conformance program."""

from pathlib import Path

from sqlalchemy import URL

from projects import NPM_FLAGS, ROOT, VERSION, WORK, Command, Project, Variant, plain_url
from workers import Program

NPM_INSTALL = [
    "npm",
    "install",
    "--no-save",
    *NPM_FLAGS,
    str(WORK / f"clients/node/consign-outbox-{VERSION}.tgz"),
]
PACKAGE = Project("clients/node", build=[["npm", "ci", *NPM_FLAGS], ["npm", "pack", "--loglevel=warn"]])


def run_eslint(base: Path, *paths: str) -> Command:
    """All TypeScript and JavaScript is linted with the package's ESLint and its settings."""
    eslint = PACKAGE.folder / "node_modules/.bin/eslint"
    config = PACKAGE.folder / "eslint.config.mjs"
    return ["env", "-C", str(base), str(eslint), "--config", str(config), "--max-warnings=0", *paths]


def lint_node(path: str) -> list[Command]:
    """The build has run tsc."""
    return [run_eslint(WORK, f"{path}/src")]


PROGRAM = Project(
    "clients/conformance/node",
    build=[NPM_INSTALL, ["npm", "run", "build"]],
    lint=[
        run_eslint(WORK, "clients/conformance/node/src", "clients/node/src"),
        run_eslint(ROOT, "xtask/compare/worker/node"),
    ],
    package=PACKAGE,
)
# Its copy is inside that of PROGRAM, whose modules it uses.
FULL_PROGRAM = Project(
    "clients/conformance/node/full",
    build=[["npm", "ci", *NPM_FLAGS], ["npm", "run", "build"]],
    lint=lint_node("clients/conformance/node/full"),
    package=PROGRAM,
)


def prisma_timeouts(url: URL) -> str:
    """Prisma's MySQL driver waits only a second for a connection, too short on a busy machine.

    In an outage, a push waits for the second timeout twice, which must fit into a test's deadline.
    """
    return "?connectTimeout=25000&acquireTimeout=30000" if url.get_backend_name() == "mysql" else ""


def launch(variant: Variant, url: URL) -> tuple[Command, str]:
    options = prisma_timeouts(url) if variant.library == "prisma" else ""
    if options:
        # By default, the pool pings after half a second of rest, so round trips would vary with the load.
        options += "&minDelayValidation=600000"
    return ["node", "dist/program.js", variant.library], plain_url(url) + options


USUAL = {"postgres": 5, "mysql": 8}
# On MySQL, Prisma has seven statements, and prepares five of them anew each time.
PRISMA = {"postgres": 5, "mysql": 12}

VARIANTS = [
    Variant("node", "pg", ("express", "fetch"), PROGRAM, launch, ("postgres",), round_trips=USUAL),
    Variant("node", "mysql2", ("express", "fetch"), PROGRAM, launch, ("mysql",), round_trips=USUAL),
    Variant("node", "prisma", ("express", "fetch"), PROGRAM, launch, full=True, round_trips=PRISMA),
    Variant(
        "node", "pg8.16", ("express",), FULL_PROGRAM, launch, ("postgres",), full=True, round_trips=USUAL
    ),
    Variant("node", "drizzle", ("express",), FULL_PROGRAM, launch, full=True, round_trips=USUAL),
    Variant("node", "kysely", ("fastify", "nest"), FULL_PROGRAM, launch, full=True, round_trips=USUAL),
    Variant("node", "knex", ("express",), FULL_PROGRAM, launch, full=True, round_trips=USUAL),
    Variant("node", "typeorm", ("express",), FULL_PROGRAM, launch, full=True, round_trips=USUAL),
]


def encoded_url(url: URL) -> str:
    """SQLAlchemy leaves a space in a password as it is. pg would then encode the whole URL a second time."""
    return plain_url(url).replace(" ", "%20")


def prisma_url(url: URL) -> str:
    return encoded_url(url) + prisma_timeouts(url)


# `plain` is pg or mysql2. test_node.py runs a worker and tasks on each of the other libraries.
WORKERS = [
    Program(
        "node",
        "plain",
        PROGRAM,
        ["node", "dist/worker.js"],
        encoded_url,
        main_on=("postgres", "pgbouncer", "mysql"),
    ),
    Program("node", "prisma", PROGRAM, ["node", "dist/worker.js"], prisma_url, {"LIBRARY": "prisma"}),
]
