"""The worker's options, its command line and its error."""

import argparse
import os
import re
import shlex
import sys
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, TypedDict

from .._duration import Duration

INVALID_USAGE = 2

# With the derived config, these commands would push to an endpoint that nothing serves.
_WORKER_COMMANDS = ("run", "relay")
_REFUSED_COMMANDS = ("bench", "consume", "health", "init", "reload")
_SECONDS_PER_UNIT = {"s": 1, "m": 60, "h": 3600}
COMMANDS_HELP = (
    "Without a command, this runs the worker. The command `config` prints the worker's consign.toml. "
    "Any other command, such as `status`, `trace`, `dead` or `dashboard`, runs consign with that config."
)


class WorkerOptions(TypedDict, total=False):
    concurrency: int
    """The number of handlers that run at once. Default: 8."""
    ordered: bool | None
    """False gives up the order. By default, the events of each aggregate are handled one at a time."""
    timeout: Duration | None
    """For a handler or task without its own timeout. Default: 15 seconds, and 5 minutes for a task."""
    only_types: Collection[str] | None
    """The worker takes only the events of these types."""
    except_types: Collection[str] | None
    """The worker leaves the events of these types to other workers."""
    own_connections: int | None
    """The most connections that consign opens, besides those of the inbox's pool. Default: 4."""
    health_port: int | None
    """Serves GET /health on all addresses, without a token. It fails if every slot is past its timeout."""
    raise_errors: bool
    """For tests: the first exception of a handler or task stops the worker, and `run_worker` raises it."""
    retention_days: int | None
    """Deletes sent events after this many days, at least 7. By default, they are kept."""
    create_tables: bool
    """Runs `consign migrate` first."""
    until_idle: bool | Duration
    """Returns when no event is due, and fails if that takes longer than this duration. True is 30 seconds."""
    take_over: bool
    """Uses the outbox although another inbox or relay has used it. That one must be gone for good."""
    database_url: str | None
    """The URL with which consign connects. Default: derived from the inbox's connection."""
    binary: str | os.PathLike[str] | None
    """The path of consign. Default: that of the package consign-outbox-cli, or else the one on the PATH."""


class WorkerError(Exception):
    """The worker could not start, or did not stop in an orderly way."""

    def __init__(self, message: str, exit_code: int = 1) -> None:
        super().__init__(message)
        self.exit_code = exit_code


class ReportedError(WorkerError):
    """consign has failed, and has printed the reason itself."""


@dataclass(frozen=True)
class Invocation:
    options: WorkerOptions
    command: Sequence[str] = ()
    """An operator's command with its arguments. Without one, the worker runs."""
    program: str = "consign"
    """What an operator types before a command. consign uses it in its advice."""

    def __post_init__(self) -> None:
        if unknown := self.options.keys() - WorkerOptions.__optional_keys__:
            raise TypeError(f"the worker has no option {min(unknown)!r}")

    @property
    def chosen_types(self) -> dict[str, list[str]]:
        """Returns the options only_types and except_types, if they are set."""
        given = {
            "only_types": self.options.get("only_types"),
            "except_types": self.options.get("except_types"),
        }
        for name, types in given.items():
            if isinstance(types, str):
                raise TypeError(f"{name} must be a list of event types, such as [{types!r}]")
        return {name: list(types) for name, types in given.items() if types is not None}

    @property
    def prints_config(self) -> bool:
        return list(self.command) == ["config"]


def parse_command_line(
    arguments: Sequence[str] | None, options: WorkerOptions, program: str | None = None
) -> Invocation:
    arguments = list(sys.argv[1:] if arguments is None else arguments)
    program = program or name_program(arguments, "consign")
    if arguments and arguments[0] in _WORKER_COMMANDS:
        del arguments[0]

    if arguments and not arguments[0].startswith("-"):
        if arguments[0] in _REFUSED_COMMANDS:
            raise WorkerError(
                f"the command `{arguments[0]}` does not apply to a worker: use `{program}` to handle events, "
                f"and `{program} status` to check them",
                INVALID_USAGE,
            )
        if arguments[0] == "config" and arguments[1:]:
            raise WorkerError("the command `config` takes no arguments", INVALID_USAGE)
        return Invocation(options, arguments, program)

    parser = argparse.ArgumentParser(
        program, usage="%(prog)s [OPTIONS | COMMAND ...]", description=COMMANDS_HELP, allow_abbrev=False
    )
    add_flags(parser)
    return Invocation(apply_flags(vars(parser.parse_args(arguments)), options), (), program)


def add_flags(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--until-idle", action="store_true", help="stop when no event is due")
    parser.add_argument(
        "--timeout", type=_parse_seconds, metavar="AGE", help="how long --until-idle waits (default: 30s)"
    )
    parser.add_argument(
        "--take-over", action="store_true", help="use an outbox whose former inbox or relay is gone for good"
    )
    for name, effect in (("only", "take only"), ("except", "leave to other workers")):
        parser.add_argument(
            f"--{name}",
            action="append",
            metavar="TYPE",
            help=f"{effect} the events of this type (repeatable)",
        )
    parser.add_argument("--health-port", type=int, metavar="PORT", help="serve GET /health on this port")


def apply_flags(flags: dict[str, Any], options: WorkerOptions) -> WorkerOptions:
    options = options.copy()
    if flags["until_idle"]:
        options["until_idle"] = flags["timeout"] or options.get("until_idle") or True
    elif flags["timeout"]:
        raise WorkerError(
            "--timeout applies only to --until-idle: for slow handlers, set the worker's option `timeout`",
            INVALID_USAGE,
        )
    if flags["take_over"]:
        options["take_over"] = True
    if flags["only"] or flags["except"]:
        options["only_types"] = flags["only"]
        options["except_types"] = flags["except"]
    if flags["health_port"] is not None:
        options["health_port"] = flags["health_port"]
    return options


def _parse_seconds(text: str) -> int:
    found = re.fullmatch("([1-9][0-9]{0,3})([smh])", text)
    if not found:
        raise argparse.ArgumentTypeError("write a duration such as 30s, 10m or 1h")
    return int(found[1]) * _SECONDS_PER_UNIT[found[2]]


def name_program(arguments: Sequence[str], default: str) -> str:
    """Returns the command line of this process without the arguments, such as `python worker.py`."""
    length = len(sys.orig_argv) - len(arguments)
    # The code after -c may contain a password.
    if sys.argv[:1] == ["-c"] or length < 2 or sys.orig_argv[length:] != list(arguments):
        return default
    return shlex.join([os.path.basename(sys.orig_argv[0]), *sys.orig_argv[1:length]])


@contextmanager
def exiting_on_error() -> Iterator[None]:
    try:
        yield
    except WorkerError as error:
        if not isinstance(error, ReportedError):
            print(f"error: {error}", file=sys.stderr)
        sys.exit(error.exit_code)
