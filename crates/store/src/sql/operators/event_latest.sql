-- Purpose: lists the latest events of any status, with their types and route keys, for `consign preview`.
-- Locks: none.
-- Index: the unique key on `sequence`. A table without it is sorted, and after a timeout any rows are taken `unsorted`.
SELECT "event_id" AS event_id, @bytes("event_type") AS event_type,
-- ? route_key: @bytes("route_key") AS route_key
-- ? !route_key: NULL AS route_key
FROM "outbox_event" AS listed
WHERE @usable_id("event_id")
-- ? !unsorted sequence: ORDER BY listed."sequence" DESC
-- ? !unsorted !sequence: ORDER BY listed."created_at" DESC, listed."event_id" DESC
LIMIT :limit;
