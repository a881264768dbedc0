-- Purpose: returns the places of copies in the order of a retry table, so that their replacements can take them.
-- Needs: consign_copy
-- Locks: none.
-- Index: the key on the id.
SELECT "event_id" AS event_id, @integer("sequence") AS place
FROM "outbox_event"
WHERE "event_id" IN (:ids);
