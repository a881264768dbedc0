"""How to build, lint, test and start the Go shop."""

from projects import GO_BUILD, UNOPTIMIZED, Project, lint_go, plain_url
from shops import PAID, Language
from variants_go import PACKAGE

GO = Language(
    "go",
    Project(
        "examples/go",
        build=[GO_BUILD],
        lint=lint_go(),
        package=PACKAGE,
    ),
    plain_url,
    pay=["./shop", "pay", *PAID],
    serve=["./shop", "serve"],
    consume=["./shop", "consume"],
    test=["go", "test", "-count=1", "-vet=off", UNOPTIMIZED, "-ldflags=-s -w"],
)
