-- Purpose: counts unresolved dead letters, conflicts and parked messages per consumer.
-- Locks: none.
-- Why: resolved rows are scanned too, so a caller that polls must watch how long this takes.
SELECT "consumer_name" AS consumer_name,
    'dead' AS kind,
    COUNT(*) AS deliveries
FROM "consign_dead_delivery"
WHERE "resolved_at" IS NULL
GROUP BY "consumer_name"
UNION ALL
SELECT "consumer_name",
    'conflict',
    COUNT(*)
FROM "consign_conflict"
WHERE "resolved_at" IS NULL
GROUP BY "consumer_name"
UNION ALL
SELECT "consumer_name",
    'parked',
    COUNT(*)
FROM "consign_parked_delivery"
WHERE @is_waiting_message
GROUP BY "consumer_name";
