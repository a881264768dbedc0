-- Purpose: selects SENDING rows whose lease has expired, for recovery.
-- Locks: the matching index entries and rows, at most LIMIT. READ COMMITTED unlocks the others at once.
-- Index: the SENDING range of `idx_pending`.
-- Guards: SKIP LOCKED, since a locked row is being settled or recovered. A SENDING row without an expiry was written by another
--   program, and is included because it would otherwise stay forever.
-- Why: a claim does not change `last_outcome`, so it still shows the previous attempt's result. In a table without that column,
--   every row counts as recovered before.
SELECT `event_id` AS event_id,
    CAST(COALESCE(`attempts`, 0) AS SIGNED) AS attempts,
    TIMESTAMPDIFF(MICROSECOND, `created_at`, NOW(6))
-- ? delay: - COALESCE(consign_delay, 0)
        AS age_micros,
    1 AS swept_before -- ? !last_outcome
-- ? last_outcome: COALESCE(`last_outcome` = 'swept', 0) AS swept_before
FROM `outbox_event`
WHERE `status` = 'SENDING'
    AND (`locked_until` <= NOW(6) OR `locked_until` IS NULL)
    AND `event_id` IS NOT NULL
LIMIT ?
FOR UPDATE SKIP LOCKED;
