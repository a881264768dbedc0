-- Purpose: finds the events whose HTTP call has this reference or idempotency key, newest first.
-- Locks: none.
-- Index: none. It reads both tables once, and sorts only the matches. An index would slow every call down.
SELECT "event_id" AS event_id, "quiet_since" AS dated
FROM "consign_effect_doubt"
WHERE "outbox" = :outbox AND ("reference" = :value OR "effect_key" = :value)
UNION ALL
SELECT "event_id" AS event_id, "answered_at" AS dated
FROM "consign_effect_result"
WHERE "outbox" = :outbox AND ("reference" = :value OR "effect_key" = :value)
ORDER BY dated DESC
LIMIT :limit;
