"""Write events to consign's transactional outbox, and consume them idempotently.

Import `emit` and `Inbox` from the module for your framework: `consign_outbox.sqlalchemy`,
`consign_outbox.sqlalchemy_asyncio` or `consign_outbox.django`. `consign_outbox.testing` has the test helpers.
"""

from ._result import Outcome, Reject, Result

__all__ = ["Outcome", "Reject", "Result"]
