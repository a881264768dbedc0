-- Purpose: extends the lease of claimed events whose HTTP call is still running, or which wait for such a call.
-- Locks: rows by id ascending.
-- Index: the key on the id.
-- Guards: `status` and `lease_token`. An expired lease can be renewed until a sweep has ended it.
UPDATE "outbox_event"
SET "locked_until" = @after(@now, :lease)
    @keep(created_at) @keep(available_at) @keep(sent_at)
WHERE @is_held;
