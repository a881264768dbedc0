-- Purpose: lists some copies that wait for a retry, each with the checksum that its source row had, for `consign doctor`.
-- Needs: consign_copy
-- Locks: none.
-- Index: primary key.
SELECT event_id, checksum
FROM consign_copy
WHERE outbox = :outbox AND failed = 0
LIMIT :limit;
