-- Purpose: returns the first ids of an outbox, from which `doctor` infers their byte order.
-- Locks: none.
-- Index: the primary key, or the unique key on "sequence".
SELECT "event_id" AS event_id
FROM "outbox_event"
WHERE "event_id" IS NOT NULL
ORDER BY "event_id" -- ? !sequence
-- ? sequence: ORDER BY "sequence"
LIMIT :limit;
