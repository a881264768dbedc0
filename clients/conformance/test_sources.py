"""Builds each package, installs its artifact outside the checkout, and lints it, without a server."""

import tomllib
from concurrent.futures import Future

import pytest

from projects import ROOT, VERSION, WORK, Project, check_in_parallel
from selection import selected_values
from variants import VARIANTS
from variants_java import WORKERS


def projects_of(language: str) -> list[Project]:
    """Returns the language's package, and then its programs."""
    programs = [each.program for each in VARIANTS if each.language == language]
    programs += [each.project for each in WORKERS if each.language == language]
    packages = [program.package for program in programs if program.package]
    return list({project.path: project for project in (*packages, *programs)}.values())


@pytest.fixture(scope="module")
def checks(request: pytest.FixtureRequest) -> dict[str, Future[None]]:
    assert not WORK.is_relative_to(ROOT)
    return check_in_parallel(projects_of(language) for language in selected_values(request, "language"))


@pytest.mark.parametrize("language", dict.fromkeys(variant.language for variant in VARIANTS))
def test_package_builds_installs_and_passes_its_linters(
    language: str, checks: dict[str, Future[None]]
) -> None:
    checks[projects_of(language)[-1].path].result()


def test_packages_have_the_version_of_consign() -> None:
    assert tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"] == VERSION
    for module in (".", "outbox", "starter"):
        assert f"\n  <version>{VERSION}</version>" in (ROOT / "clients/java" / module / "pom.xml").read_text()
