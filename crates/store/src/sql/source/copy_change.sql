-- Purpose: records the state of copies that their source rows now show.
-- Needs: consign_copy
-- Locks: the entries.
-- Index: primary key.
UPDATE consign_copy
SET failed = :failed, attempts = :attempts
WHERE outbox = :outbox AND row_key IN (:row_keys);
