-- Purpose: like leader_sent.sql, in an outbox that keeps no sent rows.
-- Needs: consign_partition
-- Locks: rows by id ascending, then their index entries.
-- Index: the key on the id.
-- Guards: the rows must still be NEW and have unchanged checksums.
-- ? keyed: @delete_listed("outbox_event")
-- ? !keyed: DELETE FROM "outbox_event"
WHERE "event_id" IN (:ids)
    AND @is_unchanged;
