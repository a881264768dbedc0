-- Purpose: locks the rows that an ordered claim chose, and returns them with the values that they will have once claimed.
-- Locks: the rows, without waiting.
-- Index: the key on event_id.
-- Guards: `status` = 'NEW', which is checked on the latest version of each row, and SKIP LOCKED. If a row is skipped, the caller
--   also drops the later events of its aggregate.
SELECT @claimed_columns
FROM "outbox_event"
WHERE "event_id" IN (:ids)
    AND @recheck("status" = 'NEW')
@skip_locked;
