-- Purpose: like leader_sent.sql, in an outbox that keeps no sent rows.
-- Needs: order_index
-- Locks: rows by key ascending, then their index entries.
-- Index: the key on the id or on `sequence`.
-- Guards: the rows must still be NEW and have unchanged checksums.
-- ? keyed: @delete_listed("outbox_event")
-- ? !keyed: DELETE FROM "outbox_event"
WHERE @is_leaders_row
    AND @is_unchanged;
