"""Cancels a scheduled event, and frees its id.

A producer may lack DELETE, so the row stays as DISCARDED under a new id. `consign trace` finds it by the
start of that id, which comes from the old one: see `cancelled.rs` in consign's source.
"""

import hashlib
import secrets
from collections.abc import Collection
from uuid import UUID, uuid4

from ._driver import Driver, Transaction, Values, is_postgres
from ._errors import DENIED, database_code
from ._event import CHARACTERS_MAX, now_sql, outbox_table

# A retry, or an event that waits for an earlier one of its aggregate, also has a time in the future. But then
# a relay has set `attempts`, `last_outcome` or `consign_delay`.
_IS_SCHEDULED = (
    "event_id = %(id)s AND status = 'NEW' AND attempts = 0 AND last_outcome IS NULL "
    "AND consign_delay IS NULL AND available_at > {now}"
)
_DISCARD = "event_id = %(new_id)s, status = 'DISCARDED', last_outcome = 'discarded', last_error = %(note)s"
_PLACEHOLDER_TYPE = "consign.placeholder"
_IS_PLACEHOLDER = f"event_id = %(id)s AND status = 'DISCARDED' AND event_type = '{_PLACEHOLDER_TYPE}'"
# MySQL's errors if the table has no `sequence`, or an unsigned one.
_NO_SIGNED_SEQUENCE = ("1054", "1264", "1690")
# Ends the tries if row security shows a row, but lets no UPDATE change it.
_TRIES_MAX = 100


def cancel_event(
    driver: Driver[Transaction], transaction: Transaction, event_id: str, schema: str | None
) -> bool:
    """Discards an event that only waits for its time, and returns whether there was one."""
    cancel = _cancel_on_postgres if is_postgres(driver.dialect(transaction)) else _cancel_on_mysql
    values = {
        "id": str(event_id),
        "new_id": _new_cancelled_id(str(event_id)),
        "note": f"cancelled under the id {event_id}",
    }
    return cancel(driver, transaction, outbox_table(driver, schema), values)


def _new_cancelled_id(event_id: str) -> str:
    """Returns a version 8 UUID, which fits any id column. Only its last group is random."""
    digest = bytearray(hashlib.sha256(f"cancelled:{event_id}".encode()).digest()[:10])
    digest[6] = digest[6] & 0x0F | 0x80
    digest[8] = digest[8] & 0x3F | 0x80
    return str(UUID(bytes=bytes(digest) + secrets.token_bytes(6)))


def _cancel_on_postgres(
    driver: Driver[Transaction], transaction: Transaction, table: str, values: Values
) -> bool:
    is_scheduled = _IS_SCHEDULED.format(now=now_sql(on_postgres=True))
    for _ in range(_TRIES_MAX):
        if driver.execute(transaction, f"UPDATE {table} SET {_DISCARD} WHERE {is_scheduled}", values):
            return True
        # An UPDATE that has waited for another transaction's move does not see the moved event.
        if not driver.query(transaction, f"SELECT 1 FROM {table} WHERE {is_scheduled}", {"id": values["id"]}):
            break
    return False


def _cancel_on_mysql(
    driver: Driver[Transaction], transaction: Transaction, table: str, values: Values
) -> bool:
    """Locks only the id's own row.

    Under REPEATABLE READ, an UPDATE that finds no row locks the gap, which blocks other producers. A plain
    SELECT cannot look first, because it misses rows that are newer than the snapshot. An INSERT sees them,
    and locks no gap, so a placeholder gives the UPDATE a row to find.
    """
    only_id = {"id": values["id"]}

    def execute(sql: str, values: Values, tolerated: Collection[str]) -> int | None:
        """Returns None after a tolerated error, which leaves a transaction of MySQL usable."""
        try:
            return driver.execute(transaction, sql, values)
        except Exception as error:
            if database_code(error) not in tolerated:
                raise
            return None

    def rename(changes: str, condition: str, values: Values) -> int:
        # If `sequence` stayed, its unique key would check for a duplicate, and lock the gap behind it.
        negating = f"UPDATE {table} SET {changes}, sequence = -sequence WHERE {condition}"
        if (count := execute(negating, values, _NO_SIGNED_SEQUENCE)) is not None:
            return count
        return driver.execute(transaction, f"UPDATE {table} SET {changes} WHERE {condition}", values)

    # IGNORE fills any further NOT NULL column, but would also truncate a longer id.
    if len(values["id"]) <= CHARACTERS_MAX["event_id"]:
        placeholder = (
            f"INSERT IGNORE INTO {table} (event_id, event_type, status) "
            f"VALUES (%(id)s, '{_PLACEHOLDER_TYPE}', 'DISCARDED') ON DUPLICATE KEY UPDATE status = status"
        )
        execute(placeholder, only_id, DENIED)

    if rename(_DISCARD, _IS_SCHEDULED.format(now=now_sql(on_postgres=False)), values):
        return True

    if execute(f"DELETE FROM {table} WHERE {_IS_PLACEHOLDER}", only_id, DENIED) is None:
        rename("event_id = %(new_id)s", _IS_PLACEHOLDER, {**only_id, "new_id": str(uuid4())})
    return False
