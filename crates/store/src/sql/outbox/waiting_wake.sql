-- Purpose: makes events due that waited for the recovery of a route or a handler.
-- Locks: rows by id, then their `idx_pending` entries.
-- Index: the key on `event_id`.
-- Guards: the status and the mark, so that an event keeps a backoff or a `Retry-After` that it has been given since.
--   The due time, because a leader may hold a due row without a claim, and a change would fence its result.
-- Why: claims go by due time, so each event is due a microsecond before the next one.
UPDATE "outbox_event"
SET "available_at" = CASE "event_id" WHEN
-- @row WHEN
    :ids THEN @before(@now, :leads)
-- @end
    END
    @keep(created_at)
    @keep(locked_until)
    @keep(sent_at)
WHERE "event_id" IN (:ids)
    AND @recheck("status" = 'NEW')
    AND @recheck("available_at" > @now)
    AND @awaits_recovery;
