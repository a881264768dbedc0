-- Purpose: returns the HTTP call results with these ids, in any outbox. With `listed`, returns a destination's newest results,
--   filtered by whether they were executed twice.
-- Locks: none.
-- Index: primary key; with `listed`, `consign_effect_result_outbox`, in order.
SELECT "event_id", "outbox", "destination", "effect_key", "second_reference",
-- ? digest:     "digest",
    "outcome", "learnt_by", "status", "reference", "request_id", "body", "body_cut", "follow_up",
    "doubled",
    "answered_at" AS dated,
    CAST((julianday("first_left_at") - julianday('1970-01-01')) * 86400000.0 AS INTEGER) * 1000 AS started_micros,
    CAST((julianday('now') - julianday("first_left_at")) * 86400000.0 AS INTEGER) * 1000 AS since_micros
FROM "consign_effect_result"
WHERE "event_id" IN (?) -- ? !listed
-- ? listed: WHERE "outbox" = ? AND "doubled" = ?
-- ? listed by_destination: AND "destination" = ?
-- ? listed: ORDER BY "answered_at" DESC LIMIT ?
;
