-- Purpose: returns the HTTP call results with these ids, in any outbox.
-- Locks: none.
-- Index: primary key.
SELECT @result_columns
FROM "consign_effect_result"
WHERE "event_id" IN (:ids);
