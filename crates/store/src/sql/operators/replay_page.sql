-- Purpose: returns the rows that match a replay's filter, in the next page of its table scan.
-- Locks: none.
-- Index: as for replay_edge.sql. COALESCE keeps the planner off the indexes on `status`, where each page would read all sent rows.
-- Guards: the scan reads every row once, so each page has the same cost and no row is replayed twice. `age` does not use
--   `sent_at`, which each replay renews while the consumers' markers keep their original timestamp. A pushed message
--   repeats the type of its original, so only its id or its destination selects it.
SELECT @replay_position AS position,
    "event_id" AS event_id,
    @printed(@sent_or("created_at")) AS at,
    @seconds_between("created_at", @now) AS age
FROM "outbox_event" AS scanned
WHERE @is_past_replay_position
-- ? bounded sequence: AND "sequence" <= :edge
-- ? bounded !sequence: AND "event_id" <= :edge
-- ? by_id: AND "event_id" IN (:ids)
-- ? by_aggregate: AND "aggregate_id" = :aggregate
    AND COALESCE(@usable_id("event_id") AND "status" = 'SENT'
-- ? by_event_type: AND "event_type" = :event_type
-- ? by_destination: AND @has_destination
-- ? route_key !by_id !by_destination: AND NOT @is_push
-- ? by_from: AND @sent_or("created_at") >= @timestamp(:from)
-- ? by_until: AND @sent_or("created_at") <= @timestamp(:until)
        , FALSE)
ORDER BY @replay_order;
