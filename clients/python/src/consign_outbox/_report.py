"""Logs a delivery that failed. Error trackers report the level ERROR by default, and ignore WARNING."""

import logging
import sys
from contextlib import suppress

from ._log import log
from ._message import Message
from ._result import Result, RetryLater


def report(consumer: str, message: Message, result: Result) -> None:
    if result.action == "ack" and result.error is None:
        return
    level = logging.ERROR if _is_error(message, result) else logging.WARNING
    line = "consumer %r: %s message %.80r of type %.80r: %s"
    log.log(
        level,
        line,
        consumer,
        result.action,
        traceable_id(message),
        message.type,
        result.reason,
        exc_info=result.error,
    )
    if level == logging.ERROR and result.error is not None:
        report_to_sentry(message, result.error)


def report_to_sentry(message: Message, error: BaseException) -> None:
    """Since version 3, Sentry ignores logged errors by default. If it has got this one, it drops the copy."""
    sentry = sys.modules.get("sentry_sdk")
    with suppress(Exception):  # a tracker's fault must not change the result of a delivery
        if sentry and int(sentry.VERSION.partition(".")[0]) >= 3 and log.isEnabledFor(logging.ERROR):
            tags = {"consign.event_type": message.type, "consign.event_id": traceable_id(message)}
            sentry.capture_exception(error, tags=tags)


def traceable_id(message: Message) -> str | None:
    """`trace` finds the event's own id, from which the id of a push can differ."""
    return message.headers.get("consign-event-id") or message.id


def _is_error(message: Message, result: Result) -> bool:
    """Only an event's first failure and its last are errors, so that retries do not flood a tracker."""
    if result.is_notable is not None:
        return result.is_notable
    if result.action != "retry":
        return True
    if isinstance(result.error, RetryLater):
        return False
    return message.attempt == 1 or message.headers.get("consign-last-attempt") == "true"
