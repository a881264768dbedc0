"""How to build, lint, test and start the Node shop."""

from projects import Project, plain_url
from shops import PAID, Language
from variants_node import NPM_INSTALL, PACKAGE, lint_node

NODE = Language(
    "node",
    Project(
        "examples/node",
        build=[NPM_INSTALL, ["npm", "run", "build"]],
        lint=lint_node("examples/node"),
        package=PACKAGE,
    ),
    plain_url,
    pay=["node", "dist/pay.js", *PAID],
    serve=["node", "dist/serve.js"],
    consume=["node", "dist/consume.js"],
    test=["npm", "test"],
)
