"""Write events to consign's transactional outbox, and consume them idempotently.

Import `emit`, `cancel` and `Inbox` from the module for your framework: `consign_outbox.sqlalchemy`,
`consign_outbox.sqlalchemy_asyncio`, `consign_outbox.django` or `consign_outbox.psycopg`. For another library,
see `consign_outbox.driver`. `consign_outbox.testing` has the test helpers.
"""

from ._event import Event, Json
from ._job import Job
from ._message import Message, current_message
from ._result import Conflict, Outcome, PartlyApplied, Reject, Result, RetryLater, RunFailed
from ._worker.options import WorkerError, WorkerOptions

__all__ = [
    "Conflict",
    "Event",
    "Job",
    "Json",
    "Message",
    "Outcome",
    "PartlyApplied",
    "Reject",
    "Result",
    "RetryLater",
    "RunFailed",
    "WorkerError",
    "WorkerOptions",
    "current_message",
]
