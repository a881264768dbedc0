-- Purpose: returns the successful attempt that is recorded in an event's own row.
-- Needs: consign_sent_by
-- Locks: none.
-- Index: the key on `event_id`.
SELECT "event_id" AS event_id,
    consign_sent_by AS sent_by,
    @printed("sent_at") AS sent_at,
    @micros_between(consign_claimed_at, "sent_at") AS took_micros
FROM "outbox_event"
WHERE "event_id" = :id;
