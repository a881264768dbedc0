-- Purpose: counts, per consumer, the HELD messages: failed messages whose cause may be systemic.
-- Locks: none.
SELECT "consumer_name" AS consumer_name,
    COUNT(*) AS deliveries,
    @micros_between(MIN("parked_at"), @now) AS age_micros,
    MIN("detail") AS reason
FROM "consign_parked_delivery"
WHERE "reason" = 'HELD'
GROUP BY "consumer_name"
ORDER BY "consumer_name";
