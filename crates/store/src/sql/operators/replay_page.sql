-- Purpose: returns the next page of a replay's table scan, and whether each row matches the filter.
-- Locks: none.
-- Index: primary key, in order, or the unique key on `sequence`.
-- Guards: the scan reads every row once, so each page has the same cost and no row is replayed twice. `age` does not use
--   `sent_at`, which each replay renews while the consumers' markers keep their original timestamp. A pushed message
--   repeats the type of its original, so only its id or its destination selects it.
SELECT
    "event_id" AS position, -- ? !sequence
-- ? sequence: @text("sequence") AS position,
    "event_id" AS event_id,
    @printed(@sent_or("created_at")) AS at,
    @seconds_between("created_at", @now) AS age,
    COALESCE(@usable_id("event_id") AND "status" = 'SENT'
-- ? by_event_type: AND "event_type" = :event_type
-- ? by_destination: AND @has_destination
-- ? route_key !by_id !by_destination: AND NOT @is_push
-- ? by_aggregate: AND "aggregate_id" = :aggregate
-- ? by_from: AND @sent_or("created_at") >= @timestamp(:from)
-- ? by_until: AND @sent_or("created_at") <= @timestamp(:until)
        , FALSE) AS chosen
FROM "outbox_event" AS scanned
WHERE "event_id" IS NOT NULL
-- ? id_number: AND @usable_id("event_id")
-- ? id_bytes: AND @usable_id("event_id")
-- ? by_id: AND "event_id" IN (:ids)
-- ? after sequence: AND "sequence" > :after
-- ? after !sequence: AND "event_id" > :after
ORDER BY
    scanned."event_id" -- ? !sequence
-- ? sequence: scanned."sequence"
LIMIT :limit;
