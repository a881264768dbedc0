"""The packages take each quick start from an empty folder to a handled event."""

import re
import subprocess
from contextlib import ExitStack
from pathlib import Path
from uuid import uuid4

import pytest

from end_to_end import kill_group
from installation import create_project, install_script, read_section, shell_blocks
from projects import plain_url, sqlalchemy_url
from servers import Database, Processes, reserved_port

FILE = re.compile(r"^<!-- file: \S+/(\S+) -->\n```\w+\n(.*?)^```$", re.MULTILINE | re.DOTALL)


@pytest.mark.parametrize(("language", "installer"), [("python", "pip"), ("node", "npm")])
def test_the_sale_is_billed(language: str, installer: str, tmp_path: Path) -> None:
    folder, environment = create_project(tmp_path)
    database = Database("postgres", f"package_{uuid4().hex[:12]}")

    with ExitStack() as cleanup:
        cleanup.callback(database.drop)
        port = cleanup.enter_context(reserved_port())
        guide = read_section(f"guides/{language}.md", "Quick start").replace("8000", str(port))
        guide = guide.replace("postgresql+psycopg://app:secret@localhost/sales", sqlalchemy_url(database.url))
        guide = guide.replace("postgres://app:secret@localhost/sales", plain_url(database.url))
        for name, code in FILE.findall(guide):
            (folder / name).write_text(code)

        script = "".join([install_script(installer), *shell_blocks(guide)[1:]])
        shell = subprocess.Popen(["sh", "-ec", script], cwd=folder, env=environment, start_new_session=True)
        cleanup.callback(kill_group, shell)

        assert shell.wait(timeout=600) == 0
        Processes().until("the invoice", lambda: database.rows("SELECT * FROM invoice"), [(1, 100)])
