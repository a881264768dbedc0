"""Builds each package, installs its artifact outside the checkout, and lints it, without a server."""

import tomllib
from concurrent.futures import Future

import pytest

from projects import PROGRAMS, ROOT, VERSION, WORK, check_in_parallel


@pytest.fixture(scope="module")
def checks() -> dict[str, Future[None]]:
    assert not WORK.is_relative_to(ROOT)
    return check_in_parallel([program.package, program] for program in PROGRAMS.values() if program.package)


@pytest.mark.parametrize("language", PROGRAMS)
def test_package_builds_installs_and_passes_its_linters(
    language: str, checks: dict[str, Future[None]]
) -> None:
    checks[PROGRAMS[language].path].result()


def test_packages_have_the_version_of_consign() -> None:
    assert tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"] == VERSION
    assert f"<version>{VERSION}</version>" in (ROOT / "clients/java/pom.xml").read_text()
