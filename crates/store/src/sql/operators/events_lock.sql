-- Purpose: locks the listed events that still have the status that an operator's action needs: DEAD, unless a flag says otherwise.
-- Locks: rows by primary key ascending, held until the action commits.
-- Index: the key on `event_id`.
-- Guards: `status`, so that an event that a relay has claimed in the meantime is skipped.
SELECT "event_id" AS event_id
FROM "outbox_event" AS chosen
WHERE "event_id" IN (:ids)
    AND "status" = 'DEAD' -- ? !waiting_or_dead !sent !waiting !without_lease !was_discarded
-- ? waiting: AND "status" = 'NEW'
-- ? waiting_or_dead: AND "status" IN ('NEW', 'DEAD')
-- ? without_lease: AND ("status" = 'NEW' OR "status" = 'SENDING' AND "locked_until" <= @now)
-- ? was_discarded: AND "status" = 'DISCARDED'
-- ? sent: AND "status" = 'SENT'
ORDER BY chosen."event_id"
@for_update;
