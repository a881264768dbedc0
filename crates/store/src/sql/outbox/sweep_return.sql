-- Purpose: returns events whose lease expired to NEW, with a short delay. The attempt counts: they may have been published.
-- Locks: rows by id ascending; they are already locked.
-- Index: the key on the id.
-- Guards: `status`. The caller checks the number of affected rows.
-- Why: without `last_outcome`, `locked_until` is left set to mark the row as recovered, since every settle clears it.
UPDATE "outbox_event"
SET "status" = 'NEW',
    @save_delay
    "lease_token" = NULL,
    "available_at" = @after(@now, :delay)
-- ? last_outcome: , "locked_until" = NULL
-- ? last_outcome: , "last_outcome" = CASE WHEN @was_swept() THEN 'suspect' ELSE 'swept' END
-- ? last_error: , "last_error" = COALESCE(:error, "last_error")
-- ? !last_outcome: @keep(locked_until)
    @keep(created_at) @keep(sent_at)
WHERE "event_id" IN (:ids)
    AND @recheck("status" = 'SENDING');
