"""How to build, lint, test and start the Go shop."""

from projects import GO_BUILD, Project, lint_go, plain_url
from shops import PAID, Language
from variants_go import GO_TEST, PACKAGE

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
    test=GO_TEST,
)
