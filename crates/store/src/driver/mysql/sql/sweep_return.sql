-- Purpose: returns events whose lease expired to NEW, with a short delay. The attempt counts: they may have been published.
-- Locks: rows by primary key ascending; they are already locked.
-- Index: primary key.
-- Guards: `status`. The caller checks the number of affected rows.
-- Why: without `last_outcome`, `locked_until` is left set to mark the row as recovered, since every settle clears it.
UPDATE `outbox_event`
SET `status` = 'NEW',
-- ? delay: consign_delay = COALESCE(consign_delay, IF(`last_outcome` IS NULL,
-- ? delay:     GREATEST(TIMESTAMPDIFF(MICROSECOND, `created_at`, `available_at`), 0), 0), 0),
    `lease_token` = NULL,
    `available_at` = NOW(6) + INTERVAL ? MICROSECOND
-- ? last_outcome: , `locked_until` = NULL
-- ? last_outcome: , `last_outcome` = 'swept'
-- ? last_error: , `last_error` = COALESCE(?, `last_error`)
-- ? keep_created_at: , `created_at` = `created_at`
-- ? keep_locked_until !last_outcome: , `locked_until` = `locked_until`
-- ? keep_sent_at: , `sent_at` = `sent_at`
WHERE `event_id` IN (?)
    AND `status` = 'SENDING';
