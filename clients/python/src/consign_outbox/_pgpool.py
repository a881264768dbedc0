"""Keeps statements on the primary behind Pgpool-II.

Pgpool-II sends a SELECT to a standby until its transaction has written. It judges a text by its first
statement, so BEGIN and COMMIT never share a text with another statement.
"""

import re

# Must follow ROLLBACK TO SAVEPOINT, at which Pgpool-II forgets the earlier writes. It counts any SET as one.
STAY_ON_PRIMARY = "SET LOCAL consign.has_written = on"

_ROLLBACK_TO = re.compile(r"\s*ROLLBACK(\s+(WORK|TRANSACTION))?\s+TO\b", re.IGNORECASE)


def leaves_primary(sql: str, dialect: str) -> bool:
    return dialect == "postgresql" and _ROLLBACK_TO.match(sql) is not None


def on_primary(select: str, dialect: str) -> str:
    """Extends a SELECT that ends with its WHERE clause. Pgpool-II never balances one that names a catalog."""
    if dialect != "postgresql":
        return select
    return f"{select} AND (true OR EXISTS (SELECT 1 FROM pg_catalog.pg_class))"
