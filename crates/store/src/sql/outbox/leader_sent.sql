-- Purpose: marks events as SENT that the leader published without claiming them (exclusive mode).
-- Needs: order_index
-- Locks: rows by key ascending, then their index entries.
-- Index: the key on the id or on `sequence`.
-- Guards: the rows must still be NEW and have unchanged checksums.
UPDATE "outbox_event" @use_id_key
SET @mark_sent,
    "attempts" = @next_attempt
WHERE @is_leaders_row
    AND @is_unchanged;
