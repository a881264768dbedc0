"""Builds each package, installs its artifact outside the checkout, and lints it, without a server."""

import tomllib

import pytest

from projects import PROGRAMS, ROOT, VERSION, WORK


@pytest.mark.parametrize("language", PROGRAMS)
def test_package_builds_installs_and_passes_its_linters(language: str) -> None:
    program = PROGRAMS[language]

    assert program.package and not WORK.is_relative_to(ROOT)
    program.package.check()
    program.check()


def test_packages_have_the_version_of_consign() -> None:
    assert tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"] == VERSION
    assert f"<version>{VERSION}</version>" in (ROOT / "clients/java/pom.xml").read_text()
