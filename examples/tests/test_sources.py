"""Builds and lints the shops, and compares the guides with them. These tests need no server."""

import re
import textwrap
from concurrent.futures import Future

import pytest

from languages import LANGUAGES
from projects import ROOT, check_in_parallel
from selection import selected_values
from shops import Language

BLOCK = re.compile(
    r"^(?:<!-- (?P<quote>file|excerpt): (?P<path>\S+) -->\n+)?```(?P<syntax>\w*)\n(?P<code>.*?)^```$",
    re.MULTILINE | re.DOTALL,
)
UNQUOTED = ("sh", "console", "sql", "text")
GUIDES = [
    *(
        f"docs/guides/{name}.md"
        for name in (*(language.name for language in LANGUAGES), "own-consumers", "worker")
    ),
    "docs/reference/spring.md",
    "examples/spring-rocketmq/README.md",
]


@pytest.fixture(scope="module")
def checks(request: pytest.FixtureRequest) -> dict[str, Future[None]]:
    return check_in_parallel([language.project] for language in selected_values(request, "language"))


@pytest.mark.parametrize("language", LANGUAGES, ids=lambda language: language.name)
def test_example_builds_and_passes_its_linters(language: Language, checks: dict[str, Future[None]]) -> None:
    checks[language.project.path].result()


@pytest.mark.parametrize("guide", GUIDES)
def test_guide_quotes_the_examples(guide: str) -> None:
    blocks = list(BLOCK.finditer((ROOT / guide).read_text()))

    assert any(block["quote"] for block in blocks)
    for block in blocks:
        if not block["quote"]:
            assert block["syntax"] in UNQUOTED, f"name the file that this block quotes:\n{block['code']}"
        elif block["quote"] == "file":
            assert block["code"] == (ROOT / block["path"]).read_text(), block["path"]
        else:
            lines = (ROOT / block["path"]).read_text().splitlines(keepends=True)
            length = block["code"].count("\n")
            excerpts = (textwrap.dedent("".join(lines[i : i + length])) for i in range(len(lines)))
            is_quoted = length > 0 and textwrap.dedent(block["code"]) in excerpts
            assert is_quoted, f"{block['path']} does not contain:\n{block['code']}"
