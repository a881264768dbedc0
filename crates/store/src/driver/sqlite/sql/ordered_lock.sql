-- Purpose: returns the rows that an ordered claim chose, with the values that they will have once claimed.
-- Locks: the write lock, held since BEGIN IMMEDIATE.
-- Index: the unique index on event_id.
-- Guards: `status` = 'NEW'. Text is returned as raw bytes. The database computes ages and timestamps; the relay never
--   interprets a date.
SELECT "event_id" AS event_id,
    CAST(CAST("aggregate_id" AS TEXT) AS BLOB) AS aggregate_id,
    CAST("event_type" AS BLOB) AS event_type,
    CAST("payload" AS BLOB) AS payload,
    MIN(CAST(COALESCE("attempts", 0) AS INTEGER) + 1, 2147483647) AS attempts,
    CAST(ROUND((julianday("created_at") - 2440587.5) * 86400000.0) AS INTEGER) * 1000 AS created_at_micros,
    CAST(ROUND((julianday('now') - julianday("created_at")) * 86400000.0) AS INTEGER) * 1000 AS age_micros
-- ? aggregate_type: , CAST("aggregate_type" AS BLOB) AS aggregate_type
-- ? aggregate_version: , CAST("aggregate_version" AS INTEGER) AS aggregate_version
-- ? destination: , CAST("destination" AS BLOB) AS destination
-- ? route_key: , CAST("route_key" AS BLOB) AS route_key
-- ? headers: , CAST("headers" AS BLOB) AS headers
-- ? business_key: , CAST("business_key" AS BLOB) AS business_key
-- ? last_outcome: , "last_outcome" IS NOT NULL AS repeated
-- ? delay: , COALESCE(consign_delay, IIF("last_outcome" IS NULL,
-- ? delay:     MAX(CAST(ROUND((julianday("available_at") - julianday("created_at")) * 86400000.0) AS INTEGER) * 1000, 0), 0), 0) AS delay_micros
FROM "outbox_event"
WHERE "event_id" IN (?)
    AND "status" = 'NEW';
