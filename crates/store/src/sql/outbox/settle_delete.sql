-- Purpose: deletes events that the destination confirmed, in an outbox that keeps no sent rows.
-- Locks: rows by id ascending, then their index entries.
-- Index: the key on the id.
-- Guards: `status` and `lease_token`, so that only rows that this claim still holds are deleted.
-- ? keyed: @delete_listed("outbox_event")
-- ? !keyed: DELETE FROM "outbox_event"
WHERE @is_held;
