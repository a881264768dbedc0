-- Purpose: returns the latest publish attempts of an event, newest first.
-- Locks: none.
-- Index: `consign_attempt_event`, without a sort, because SQLite appends the rowid.
SELECT "relay" AS relay,
    "outcome" AS outcome,
    "detail" AS detail,
    "recorded_at" AS recorded_at
-- ? started_at: , CAST(ROUND((julianday("recorded_at") - julianday("started_at")) * 86400000.0) AS INTEGER) * 1000 AS took_micros
FROM "consign_attempt"
WHERE "event_id" = ?
ORDER BY "attempt_id" DESC
LIMIT ?;
