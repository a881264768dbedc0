-- Purpose: claimed rows whose lease has ended.
-- Locks: the index entries and rows that match, at most LIMIT; READ COMMITTED releases the others at once.
-- Index: `idx_pending`, its status part: only rows in flight are read.
-- Guards: SKIP LOCKED, since a locked row is just being settled or swept. A claimed row without an end was written
--   by something else and would stay for ever.
-- Why: a claim leaves `last_outcome` as it was, so it still tells what the claim before this one came to. A table without
--   it cannot tell, and its rows count as swept before.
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
