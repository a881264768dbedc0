-- Purpose: returns the latest publish attempts of an event, newest first.
-- Locks: none.
-- Index: the index on `event_id`. consign owns the table, so forcing the index is safe.
SELECT "relay" AS relay,
    "outcome" AS outcome,
    "detail" AS detail,
    @printed("recorded_at") AS recorded_at,
    @micros_between("started_at", "recorded_at") AS took_micros
FROM "consign_attempt" @force_index("idx_event")
WHERE "event_id" = :id
ORDER BY "attempt_id" DESC
LIMIT :limit;
