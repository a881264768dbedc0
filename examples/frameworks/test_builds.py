"""Builds and lints the consumers. These tests need no server."""

from concurrent.futures import Future

import pytest

from consumers import CONSUMERS, PROJECTS
from guide import read_recipes
from projects import check_in_parallel


@pytest.fixture(scope="module")
def checks() -> dict[str, Future[None]]:
    return check_in_parallel([project] for project in PROJECTS)


@pytest.mark.parametrize("path", [project.path for project in PROJECTS])
def test_consumer_builds_and_passes_its_linters(path: str, checks: dict[str, Future[None]]) -> None:
    checks[path].result()


def test_every_recipe_has_a_consumer() -> None:
    assert set(read_recipes()) == {consumer.recipe for consumer in CONSUMERS}
