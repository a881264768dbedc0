-- Purpose: records that rows of a source table have a copy in the retry table.
-- Needs: consign_copy
-- Locks: the entries.
-- Index: primary key.
INSERT INTO consign_copy (outbox, row_key, event_id, checksum, failed, attempts)
VALUES
-- @row
(:outbox, :row_keys, :ids, :checksums, 0, 0)
-- @end
@upsert(outbox, row_key) checksum = @new(checksum), failed = 0, attempts = 0;
