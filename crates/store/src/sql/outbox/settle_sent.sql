-- Purpose: marks events that the destination confirmed as SENT.
-- Locks: rows by id ascending, then their index entries.
-- Index: the key on the id.
-- Guards: `status` and `lease_token`, so that only rows that this claim still holds are changed.
UPDATE "outbox_event"
SET @mark_sent
WHERE @is_held;
