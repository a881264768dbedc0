"""How to build, lint and start the Go package and its conformance programs."""

from sqlalchemy import URL

from projects import GO_BUILD, ROOT, UNOPTIMIZED, Command, Project, Variant, lint_go, plain_url, run_gofmt

GO_TEST = ["go", "test", "-count=1", "-vet=off", UNOPTIMIZED, "-ldflags=-s -w"]

# Vetting the River client and the poller means compiling their libraries, so
# `cargo xtask compare --only push` does that.
COMPARE = ROOT / "xtask/compare/push"
# The artifact of a Go module is its source.
PACKAGE = Project(
    "clients/go",
    lint=[*lint_go(str(COMPARE / "handler/main.go")), run_gofmt(str(COMPARE))],
)
# Only this module has the driver that order.go needs.
PROGRAM = Project(
    "clients/conformance/go",
    build=[GO_BUILD],
    lint=lint_go(str(ROOT / "examples/idempotency/order.go")),
    package=PACKAGE,
)
GORM_PROGRAM = Project(
    "clients/conformance/go/gorm",
    build=[[*GO_BUILD, "-o", "conformance"]],
    lint=[*lint_go(), ["go", "vet", "-C", "../../../go/gormstore", UNOPTIMIZED]],
    package=PROGRAM,
)


def database_url(url: URL) -> str:
    dsn = f"{url.username}:{url.password or ''}@tcp({url.host}:{url.port or 3306})/{url.database}"
    return dsn if url.get_backend_name() == "mysql" else f"{plain_url(url)}?sslmode=disable"


def launch(variant: Variant, url: URL) -> tuple[Command, str]:
    return ["./conformance", variant.library], database_url(url)


# These libraries send BEGIN and COMMIT by themselves. MySQL's driver also prepares each statement with
# values, unless the address has `interpolateParams=true`.
TRIPS = {"postgres": 5, "mysql": 12}
# GORM prepares the handler's statement, whose text is new each time.
PREPARED_TRIPS = {"postgres": 7, "mysql": 14}

VARIANTS = [
    Variant("go", "sql", ("handler",), PROGRAM, launch, guarded=False, round_trips=TRIPS),
    Variant("go", "pgx", ("handler",), PROGRAM, launch, ("postgres",), full=True, round_trips=TRIPS),
    Variant("go", "gorm", ("handler",), GORM_PROGRAM, launch, full=True, round_trips=TRIPS),
    Variant("go", "gorm-prepared", ("handler",), GORM_PROGRAM, launch, full=True, round_trips=PREPARED_TRIPS),
]
