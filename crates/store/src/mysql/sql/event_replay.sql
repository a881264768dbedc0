-- Purpose: sent events back to NEW, due now, with all their attempts: a relay publishes them again under the same ids.
-- Locks: rows by primary key ascending, then their `idx_pending` entries.
-- Index: primary key.
-- Guards: `status`: only a sent event is published again; the caller compares the affected rows with the ids.
-- Why: `sent_at` stays: it tells when the event was sent first until the repeat is sent. What else the row knew of that has `moved` to
--   the log (attempt_move.sql).
UPDATE `outbox_event`
SET `status` = 'NEW',
    `attempts` = 0,
    `available_at` = NOW(6),
    `lease_token` = NULL,
    `locked_until` = NULL
-- ? last_outcome: , `last_outcome` = 'replayed'
-- ? last_error: , `last_error` = NULL
-- ? moved: , consign_sent_by = NULL, consign_claimed_at = NULL
-- ? keep_created_at: , `created_at` = `created_at`
-- ? keep_sent_at: , `sent_at` = `sent_at`
WHERE `event_id` IN (?)
    AND `status` = 'SENT';
