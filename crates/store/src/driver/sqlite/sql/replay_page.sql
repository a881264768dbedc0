-- Purpose: returns the next page of a replay's table scan, and whether each row matches the filter.
-- Locks: none.
-- Index: the unique index on event_id, in order, or the primary key `sequence`.
-- Guards: the scan reads every row once, so each page has the same cost and no row is replayed twice. `age` does not use
--   `sent_at`, which each replay renews while the consumers' markers keep their original timestamp.
SELECT
    "event_id" AS position, -- ? !sequence
-- ? sequence: CAST("sequence" AS TEXT) AS position,
    "event_id" AS event_id,
    CAST("created_at" AS TEXT) AS at, -- ? !sent_at
-- ? sent_at: CAST(COALESCE("sent_at", "created_at") AS TEXT) AS at,
    CAST((julianday('now') - julianday("created_at")) * 86400.0 AS INTEGER) AS age,
    COALESCE(typeof("event_id") = 'text' AND "status" = 'SENT' -- ? !id_number !id_bytes
-- ? id_number: COALESCE("status" = 'SENT'
-- ? id_bytes: COALESCE("status" = 'SENT'
-- ? by_event_type: AND "event_type" = ?
-- ? by_destination: AND CASE WHEN
-- ? by_own_destination: "destination" <> '' THEN "destination" = ? WHEN
-- @row WHEN
-- ? by_destination: substr(COALESCE("event_type", ''), 1, ?) = ? COLLATE BINARY THEN ?
-- @end
-- ? by_destination: END
-- ? by_aggregate: AND "aggregate_id" = ?
-- ? by_from: AND
-- ? by_from_sent: COALESCE("sent_at", "created_at") >= ?
-- ? by_from_created: "created_at" >= ?
-- ? by_until: AND
-- ? by_until_sent: COALESCE("sent_at", "created_at") <= ?
-- ? by_until_created: "created_at" <= ?
        , 0) AS chosen
FROM "outbox_event"
WHERE "event_id" IS NOT NULL
-- ? id_number: AND typeof("event_id") = 'integer'
-- ? id_bytes: AND typeof("event_id") = 'blob' AND length("event_id") = 16
-- ? by_id: AND "event_id" IN (?)
-- ? after_sequence: AND "sequence" > ?
-- ? after_id: AND "event_id" > ?
ORDER BY
    "event_id" -- ? !sequence
-- ? sequence: "sequence"
LIMIT ?;
