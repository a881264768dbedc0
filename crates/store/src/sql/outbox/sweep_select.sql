-- Purpose: selects SENDING rows whose lease has expired, for recovery.
-- Locks: the matching rows, at most LIMIT. Under READ COMMITTED, no other row stays locked.
-- Index: the SENDING range of the pending index.
-- Guards: SKIP LOCKED, since a locked row is being settled or recovered. A SENDING row without an expiry was written by another
--   program, and is included because it would otherwise stay forever.
-- Why: a claim does not change `last_outcome`, so it still shows whether the two claims before it have expired too. In a table
--   without that column, every row counts as such a row.
SELECT "event_id" AS event_id,
    @integer(COALESCE("attempts", 0)) AS attempts,
    @micros_between("created_at", @now)
-- ? delay: - COALESCE(consign_delay, 0)
        AS age_micros,
    TRUE AS was_suspect -- ? !last_outcome
-- ? last_outcome: COALESCE("last_outcome" = 'suspect', FALSE) AS was_suspect
FROM "outbox_event"
WHERE @rarely ("status" = 'SENDING')
    AND ("locked_until" <= @now OR "locked_until" IS NULL)
    AND @usable_id("event_id")
LIMIT :limit
@skip_locked;
