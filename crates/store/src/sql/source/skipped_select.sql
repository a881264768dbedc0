-- Purpose: lists the rows of a source table that were skipped, or the `listed` one, with the reasons.
-- Locks: none.
-- Index: primary key.
SELECT event_id, reason
FROM consign_passed_by
WHERE outbox = :outbox
-- ? listed: AND row_key = :row_key
ORDER BY row_key
LIMIT :limit;
