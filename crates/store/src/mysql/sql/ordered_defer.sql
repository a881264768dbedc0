-- Purpose: moves rows that have to wait for others of their aggregate away from the front of the index. With `reason` it
--   moves rows whose id repeats, and records why.
-- Locks: rows by primary key ascending; they are locked already.
-- Index: primary key.
-- Guards: `status` = 'NEW'; a row is only ever moved later.
UPDATE `outbox_event`
SET
-- ? delay: consign_delay = COALESCE(consign_delay, IF(`last_outcome` IS NULL,
-- ? delay:     GREATEST(TIMESTAMPDIFF(MICROSECOND, `created_at`, `available_at`), 0), 0), 0),
    `available_at` = GREATEST(`available_at`, NOW(6) + INTERVAL ? MICROSECOND)
-- ? reason last_error: , `last_error` = ?
-- ? keep_created_at: , `created_at` = `created_at`
-- ? keep_locked_until: , `locked_until` = `locked_until`
-- ? keep_sent_at: , `sent_at` = `sent_at`
WHERE `event_id` IN (?)
    AND `status` = 'NEW';
