-- Purpose: returns the checksums that source rows had when they were copied: of the `listed` copies, or of some that wait.
-- Needs: consign_copy
-- Locks: none.
-- Index: primary key.
SELECT event_id, checksum
FROM consign_copy
WHERE outbox = :outbox
-- ? listed: AND row_key IN (:row_keys)
-- ? !listed: AND failed = 0
LIMIT :limit;
