"""Describes an exception for operators, who read the text in `trace` and `dead show`."""

import sysconfig
import traceback
from contextlib import suppress
from pathlib import Path

from ._errors import causes, database_code
from ._result import RunFailed

_LIBRARY_FOLDERS = (Path(__file__).parent, Path(sysconfig.get_path("stdlib")))
_PACKAGE_FOLDER_NAMES = frozenset({"site-packages", "dist-packages"})


def describe(error: BaseException, includes_message: bool = False) -> str:
    """Returns a text such as "ValueError at app/mail.py:42". The error's message may quote the payload."""
    text = type(error).__name__
    if code := database_code(error):
        text += f", error {code}"
    if location := _locate(error):
        text += f" at {location}"

    if includes_message or isinstance(error, RunFailed):
        with suppress(Exception):  # the application's __str__ may fail
            if message := " ".join(str(error).split()):
                text += f": {message}"
    return text


def _locate(error: BaseException) -> str | None:
    """Returns the innermost frame of the application's code, or else the error's innermost frame."""
    frames = [
        (Path(frame.f_code.co_filename), line)
        for cause in causes(error)
        for frame, line in reversed(list(traceback.walk_tb(cause.__traceback__)))
    ]
    own = [(path, line) for path, line in frames if _is_application(path)]
    if not (candidates := own if isinstance(error, RunFailed) else own or frames):
        return None

    path, line = candidates[0]
    with suppress(OSError, ValueError):  # the file is outside the working directory, or that is gone
        path = path.relative_to(Path.cwd())
    return f"{path}:{line}"


def _is_application(path: Path) -> bool:
    """Generated code has a name such as <string>, and compiled code one such as psycopg/waiting.pyx."""
    if path.name.startswith("<") or path.suffix in (".pyx", ".pxi"):
        return False
    return _PACKAGE_FOLDER_NAMES.isdisjoint(path.parts) and not any(
        map(path.is_relative_to, _LIBRARY_FOLDERS)
    )
