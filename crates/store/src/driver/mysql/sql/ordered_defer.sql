-- Purpose: postpones events that are blocked by their aggregate, so that they leave the front of the index. With `reason`,
--   postpones rows that have a duplicate id, and records why.
-- Locks: rows by primary key ascending; they are already locked.
-- Index: primary key.
-- Guards: `status` = 'NEW'. `available_at` only moves later.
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
