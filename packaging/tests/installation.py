"""Installs the packages of `cargo xtask dist` as the manual says, for a user who has no Rust."""

import os
import re
import shutil
import sys
from pathlib import Path

from projects import ROOT


def read_section(page: str, heading: str) -> str:
    return (ROOT / "docs" / page).read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]


def shell_blocks(section: str) -> list[str]:
    return re.findall(r"^```sh\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)


def install_script(installer: str) -> str:
    blocks = shell_blocks(read_section("install.md", "pip and npm"))
    (script,) = (block for block in blocks if f"{installer} install" in block)
    return script


def create_project(parent: Path) -> tuple[Path, dict[str, str]]:
    """Returns an empty folder beside the packages, and an environment with only Python, Node and a shell."""
    for name in ("bin", "consign", "sales"):
        (parent / name).mkdir()
    (parent / "consign/dist").symlink_to(ROOT / "dist")

    (parent / "bin/python3").symlink_to(Path(sys.executable).resolve())
    for name in ("node", "npm", "npx", "setsid", "sh"):
        program = shutil.which(name)
        assert program, f"the test needs {name}: install it"
        (parent / "bin" / name).symlink_to(program)

    environment = {name: value for name, value in os.environ.items() if not name.startswith("CONSIGN_")}
    environment["PATH"] = str(parent / "bin")
    environment["CONSIGN__DASHBOARD__LISTEN"] = "127.0.0.1:0"
    return parent / "sales", environment
