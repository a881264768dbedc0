-- Purpose: returns the position of the last row that the next page of a replay's scan examines, unless fewer rows remain.
-- Locks: none.
-- Index: primary key, in order, or the unique key on `sequence`. With `indexed`, an index that starts with `aggregate_id`.
SELECT @replay_position AS position
FROM "outbox_event" AS scanned
WHERE @is_past_replay_position
-- ? indexed: AND "aggregate_id" = :aggregate
ORDER BY @replay_order
LIMIT 1 OFFSET :depth;
