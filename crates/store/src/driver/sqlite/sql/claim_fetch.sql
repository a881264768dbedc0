-- Purpose: reads full outbox rows: those just claimed, one event for `trace` (`followed`), or the next page of a scan.
-- Locks: none.
-- Index: the unique index on event_id.
-- Guards: the lease token, so that only this claim's rows are read. Text is returned as raw bytes. The database computes ages
--   and timestamps; the relay never interprets a date.
SELECT "event_id" AS event_id,
    CAST(CAST("aggregate_id" AS TEXT) AS BLOB) AS aggregate_id,
    CAST("event_type" AS BLOB) AS event_type,
    CAST("payload" AS BLOB) AS payload,
    CAST("attempts" AS INTEGER) AS attempts,
    CAST(ROUND((julianday("created_at") - 2440587.5) * 86400000.0) AS INTEGER) * 1000 AS created_at_micros,
    CAST(ROUND((julianday('now') - julianday("created_at")) * 86400000.0) AS INTEGER) * 1000 AS age_micros
-- ? aggregate_type: , CAST("aggregate_type" AS BLOB) AS aggregate_type
-- ? aggregate_version: , CAST("aggregate_version" AS INTEGER) AS aggregate_version
-- ? destination: , CAST("destination" AS BLOB) AS destination
-- ? route_key: , CAST("route_key" AS BLOB) AS route_key
-- ? headers: , CAST("headers" AS BLOB) AS headers
-- ? business_key: , CAST("business_key" AS BLOB) AS business_key
-- ? last_outcome: , "last_outcome" IS NOT NULL AS repeated
-- ? followed: , CAST("status" AS TEXT) AS status
-- ? followed: , CAST("created_at" AS TEXT) AS created_at
-- ? followed: , CAST("available_at" AS TEXT) AS available_at
-- ? followed: , CAST("locked_until" AS TEXT) AS locked_until
-- ? followed sent_at: , CAST("sent_at" AS TEXT) AS sent_at
-- ? followed last_error: , CAST("last_error" AS TEXT) AS last_error
-- ? walked: , CAST("status" AS TEXT) AS status
-- ? walked sent_at: , CAST((julianday('now') - julianday("sent_at")) * 86400 AS INTEGER) AS sent_seconds
FROM "outbox_event"
WHERE "event_id" IN (?) -- ? !paged
    AND "lease_token" = ? -- ? !followed !walked
-- ? paged behind: WHERE "event_id" > ?
-- ? paged: ORDER BY "event_id" LIMIT ?
;
