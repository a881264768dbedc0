-- Purpose: swept rows back to NEW, due a little later; the attempt counts, since the publish may have happened.
-- Locks: rows by primary key ascending; they are locked already.
-- Index: primary key.
-- Guards: `status`, and the caller compares the affected rows with the ids.
-- Why: a table without `last_outcome` keeps the end of the lease, which every settle clears: a NEW row that has one was swept.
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
