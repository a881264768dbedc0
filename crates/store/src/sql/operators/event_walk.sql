-- Purpose: returns the next page of all events, for `consign reconcile`.
-- Locks: none.
-- Index: the key on `event_id`, from the end of the previous page.
SELECT @walked_columns
FROM "outbox_event" AS walked
-- ? behind: WHERE "event_id" > :id
ORDER BY walked."event_id"
LIMIT :limit;
