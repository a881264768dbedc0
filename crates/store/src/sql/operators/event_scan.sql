-- Purpose: finds the newest events of an aggregate or business key among all rows, if event_search.sql has stopped early.
-- Locks: none.
-- Index: none. It reads the table once, and sorts only the matches.
SELECT listed."event_id" AS event_id,
    @printed(listed."available_at") AS due_at
FROM "outbox_event" AS listed
WHERE
    @text(listed."aggregate_id") = :value -- ? !by_key
-- ? by_key: @text(listed."business_key") = :value
ORDER BY listed."available_at" DESC
LIMIT :limit;
