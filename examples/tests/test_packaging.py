"""Lints the Python and TypeScript in packaging/. Only `cargo xtask dist` runs that code."""

import re
import subprocess

from projects import NPM_FLAGS, ROOT, Project, lint_python
from variants_node import PACKAGE, lint_node

SHARED = ("examples/tests/end_to_end.py", "examples/tests/spring_shop.py")
FETCHES_PLAIN_NAME = re.compile(
    r"\b(npx|bunx|uvx|(pipx?|p?npm|yarn|uv( tool)?) (install|add|i|exec|dlx))( -\S+)* consign(?![\w-])"
)


def test_the_launcher_and_the_package_tests_pass_their_linters() -> None:
    Project(
        "packaging/npm",
        build=[["npm", "ci", *NPM_FLAGS], ["npm", "run", "build"]],
        lint=[*lint_node("packaging/npm"), *lint_python("packaging/tests", *SHARED)],
        package=PACKAGE,
    ).check()


def test_no_page_fetches_the_name_that_belongs_to_other_projects() -> None:
    pages = subprocess.check_output(["git", "ls-files", "*.md"], cwd=ROOT, text=True).splitlines()

    assert "README.md" in pages
    assert [page for page in pages if FETCHES_PLAIN_NAME.search((ROOT / page).read_text())] == []
