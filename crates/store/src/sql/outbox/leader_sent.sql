-- Purpose: marks events as SENT that the leader published without claiming them (exclusive mode).
-- Needs: consign_partition
-- Locks: rows by id ascending, then their index entries.
-- Index: the key on the id.
-- Guards: the rows must still be NEW and have unchanged checksums.
UPDATE "outbox_event"
SET @mark_sent,
    "attempts" = @next_attempt
WHERE "event_id" IN (:ids)
    AND @is_unchanged;
