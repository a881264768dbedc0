-- Purpose: forgets the copies of source rows, after they were sent or deleted.
-- Needs: consign_copy
-- Locks: the entries.
-- Index: primary key.
@delete_listed(consign_copy)
WHERE outbox = :outbox AND row_key IN (:row_keys);
