"""`manage.py consign` runs the worker, and `manage.py consign COMMAND` an operator's command."""

import argparse
import shlex
import sys
from typing import Any

from django.conf import settings
from django.core.management.base import BaseCommand, CommandError, CommandParser

from consign_outbox._worker.options import (
    COMMANDS_HELP,
    INVALID_USAGE,
    ReportedError,
    WorkerError,
    WorkerOptions,
    add_flags,
    apply_flags,
    name_program,
    parse_command_line,
)
from consign_outbox.django import Inbox, _discover_inboxes


class Command(BaseCommand):
    help = COMMANDS_HELP

    def add_arguments(self, parser: CommandParser) -> None:
        add_flags(parser)
        parser.add_argument("--inbox", metavar="NAME", help="the inbox to use, if the project has several")
        parser.add_argument("args", nargs=argparse.REMAINDER, metavar="COMMAND ...")

    def handle(self, *arguments: str, **flags: Any) -> None:
        # Django has applied these two options wherever they stand, and consign does not know them.
        parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
        parser.add_argument("--settings", default=flags["settings"])
        parser.add_argument("--pythonpath", default=flags["pythonpath"])
        own, command = parser.parse_known_args(arguments)

        repeated = {**vars(own), "inbox": flags["inbox"]}
        words = ["consign", *(f"--{name}={value}" for name, value in repeated.items() if value)]
        program = f"{name_program(sys.argv[1:], 'python manage.py')} {shlex.join(words)}"

        try:
            options = apply_flags(flags, getattr(settings, "CONSIGN_WORKER", WorkerOptions()))
            _find_inbox(flags["inbox"])._invoke(parse_command_line(command, options, program))
        except WorkerError as error:
            if isinstance(error, ReportedError) and getattr(self, "_called_from_command_line", False):
                sys.exit(error.exit_code)
            raise CommandError(str(error), returncode=error.exit_code) from error


def _find_inbox(name: str | None) -> Inbox:
    inboxes = [inbox for inbox in _discover_inboxes() if name in (None, inbox.name)]
    if len(inboxes) == 1:
        return inboxes[0]

    names = sorted({inbox.name for inbox in inboxes})
    if not names:
        wanted = f"named {name!r}" if name else "for the worker"
        problem = (
            f"found no inbox {wanted}: create it with Inbox(NAME) in the handlers.py of an installed app"
        )
    elif len(names) == 1:
        problem = f"found several inboxes named {names[0]!r}: create one, and import it in the other modules"
    else:
        problem = f"found the inboxes {', '.join(names)}: choose one with --inbox NAME"
    raise WorkerError(problem, INVALID_USAGE)
