-- Purpose: reads the listed events again, to confirm the discrepancies that `consign reconcile` found.
-- Locks: none.
-- Index: the key on `event_id`.
SELECT @walked_columns
FROM "outbox_event" AS listed
WHERE "event_id" IN (:ids);
