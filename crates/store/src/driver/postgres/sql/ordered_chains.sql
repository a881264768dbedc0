-- Purpose: returns the earliest NEW events of many aggregates in order, and whether a SENDING or DEAD event blocks them. Each
--   aggregate is identified by its first event (the head).
-- Locks: none; ordered_lock.sql locks the chosen rows afterwards.
-- Index: the key on event_id for the heads, then `idx_aggregate` up to LIMIT for each.
-- Guards: one statement reads all statuses, so that a row that goes from NEW to SENDING and back is never missed.
-- Why: without the ORDER BY, a plan made for an empty table may search all of `idx_pending` for the heads.
WITH head AS (SELECT * FROM "outbox_event" WHERE "event_id" IN (:heads) ORDER BY "event_id")
@chains_of(:length);
