"""How to build, lint and start the Go package and its conformance program."""

from sqlalchemy import URL

from projects import GO_BUILD, ROOT, Command, Project, Variant, lint_go, plain_url

# The artifact of a Go module is its source.
PACKAGE = Project("clients/go", lint=lint_go())
# Only this module has the driver that order.go needs.
PROGRAM = Project(
    "clients/conformance/go",
    build=[GO_BUILD],
    lint=lint_go(str(ROOT / "examples/idempotency/order.go")),
    package=PACKAGE,
)


def launch(variant: Variant, url: URL) -> tuple[Command, str]:
    dsn = f"{url.username}:{url.password or ''}@tcp({url.host}:{url.port})/{url.database}"
    is_mysql = url.get_backend_name() == "mysql"
    return ["./conformance", variant.library], dsn if is_mysql else f"{plain_url(url)}?sslmode=disable"


VARIANTS = [
    Variant("go", "sql", ("handler",), PROGRAM, launch),
    Variant("go", "pgx", ("handler",), PROGRAM, launch, ("postgres",)),
]
