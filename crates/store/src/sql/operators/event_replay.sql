-- Purpose: sets SENT events back to NEW, due now and with attempts reset, so that they are published with the same ids.
-- Locks: rows by primary key ascending, then their `idx_pending` entries.
-- Index: primary key.
-- Guards: `status` = 'SENT'. The caller checks the number of affected rows.
-- Why: `sent_at` keeps the first send time until the replay is sent. With `moved`, the other details of the first send were
--   copied to the attempt log (attempt_move.sql).
UPDATE "outbox_event"
SET "status" = 'NEW',
    "attempts" = 0,
    "available_at" = @now,
    "lease_token" = NULL,
    "locked_until" = NULL
-- ? last_outcome: , "last_outcome" = 'replayed'
-- ? last_error: , "last_error" = NULL
-- ? moved: , consign_sent_by = NULL, consign_claimed_at = NULL
    @keep(created_at)
    @keep(sent_at)
WHERE "event_id" IN (:ids)
    AND "status" = 'SENT';
