"""A pytest plugin that deselects the tests with the marker `full`, unless CONSIGN_TEST_FULL is 1."""

import os
from typing import Any

import pytest

IS_FULL = os.environ.get("CONSIGN_TEST_FULL") == "1"


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "full: runs only in `cargo xtask test --full`")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if not IS_FULL:
        config.hook.pytest_deselected(items=[item for item in items if item.get_closest_marker("full")])
        items[:] = [item for item in items if not item.get_closest_marker("full")]


def selected_values(request: pytest.FixtureRequest, parameter: str) -> list[Any]:
    """Returns a parameter's values in the selected tests that use the requesting fixture."""
    tests = (item for item in request.session.items if isinstance(item, pytest.Function))
    return [test.callspec.params[parameter] for test in tests if request.fixturename in test.fixturenames]
