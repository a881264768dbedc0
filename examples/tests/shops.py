"""What the tests need to know about a language's shop."""

from collections.abc import Callable
from dataclasses import dataclass

from sqlalchemy import URL

from projects import ROOT, Command, Project

EXAMPLES = ROOT / "examples"
PAID = ["1", "7", "100"]


@dataclass(frozen=True)
class Language:
    """A command must start the program itself and not a wrapper such as `go run`, because tests kill it."""

    name: str
    project: Project
    database_url: Callable[[URL], str]
    # Pays order 1 of user 7 with the amount 100.
    pay: Command
    # {port} stands for the port, which is also in the variable PORT.
    serve: Command
    consume: Command | None
    test: Command | None
