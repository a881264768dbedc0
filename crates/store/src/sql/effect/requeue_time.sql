-- Purpose: returns two times that show a requeue of a pending event, in microseconds since the Unix epoch.
-- Locks: none.
-- Index: the primary keys.
-- Why: a rejection can replace the in-doubt record, which leaves in_doubt_requeued.sql no row. The event was DEAD from
--   the rejection to its requeue, so either time lies between the same two pushes.
SELECT
    (SELECT "request_id" FROM "consign_effect_doubt"
        WHERE "event_id" = :id AND "outbox" = :outbox AND "outcome" IS NULL) AS requeued_micros,
    (SELECT @epoch_micros("answered_at") FROM "consign_effect_result"
        WHERE "event_id" = :id AND "outbox" = :outbox AND "outcome" = 'rejected') AS rejected_micros;
