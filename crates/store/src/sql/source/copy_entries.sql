-- Purpose: returns the checksums that source rows had when they were copied: of some copies that wait, or of the next `failed`
--   copies that hide their rows.
-- Needs: consign_copy
-- Locks: none.
-- Index: primary key.
SELECT event_id, checksum
FROM consign_copy
WHERE outbox = :outbox
-- ? failed: AND row_key > :after AND failed = 1 AND checksum <> 0
-- ? !failed: AND failed = 0
ORDER BY outbox, row_key
LIMIT :limit;
