-- Purpose: makes events due that were postponed behind an earlier event. A claim still checks their order.
-- Locks: the rows, which ordered_defer_lock.sql has already locked.
-- Index: the key on event_id.
-- Guards: `status` and the mark of ordered_defer.sql, so that an event keeps any due time that it has been given since.
-- Why: with `lanes`, the mark stays, and tells the claim that further followers may be postponed.
UPDATE "outbox_event"
-- ? !lanes: SET "available_at" = @least("available_at", @now), "locked_until" = NULL
-- ? lanes: SET "available_at" = @now, "locked_until" = @now
    @keep(created_at)
    @keep(sent_at)
WHERE "event_id" IN (:ids)
    AND @recheck("status" = 'NEW')
    AND "locked_until" = "available_at";
