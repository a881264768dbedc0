-- Purpose: counts, per consumer, the HELD messages: failed messages whose cause may be systemic.
-- Locks: none.
SELECT "consumer_name" AS consumer_name,
    COUNT(*) AS deliveries,
    CAST(ROUND((julianday('now') - julianday(MIN("parked_at"))) * 86400000.0) AS INTEGER) * 1000 AS age_micros,
    MIN("detail") AS reason
FROM "consign_parked_delivery"
WHERE "reason" = 'HELD'
GROUP BY "consumer_name"
ORDER BY "consumer_name";
