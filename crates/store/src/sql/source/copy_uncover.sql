-- Purpose: lets the leader read the rows of failed copies again, because those rows have changed; see @is_uncopied.
-- Needs: consign_copy
-- Locks: the entries.
-- Index: primary key.
-- Guards: `failed`, because a new copy may have replaced the failed one.
UPDATE consign_copy
SET checksum = 0
WHERE outbox = :outbox AND row_key IN (:row_keys) AND failed = 1;
