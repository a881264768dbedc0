-- Purpose: inserts events into the outbox, inside the producer's transaction. With `numbered`, the table assigns the id.
-- Locks: the new rows, in the order of the producer's events.
INSERT INTO "outbox_event" (
    "event_id", -- ? !numbered
    "aggregate_id",
    "event_type",
    "payload",
    "status",
    "attempts",
    "available_at",
    "created_at"
-- ? aggregate_type: , "aggregate_type"
-- ? aggregate_version: , "aggregate_version"
-- ? business_key: , "business_key"
-- ? headers: , "headers"
-- ? destination: , "destination"
-- ? route_key: , "route_key"
)
VALUES
-- @row
(
    :event_id, -- ? !numbered
    :aggregate_id,
    :event_type,
    :payload,
    'NEW',
    0,
    @after(@relay_now(available_at), :delay),
    @relay_now(created_at)
-- ? aggregate_type: , :aggregate_type
-- ? aggregate_version: , :aggregate_version
-- ? business_key: , :business_key
-- ? headers: , :headers
-- ? destination: , :destination
-- ? route_key: , :route_key
)
-- @end
@append_end;
