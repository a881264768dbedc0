-- Purpose: shows how the server finds the rows of a claim. Only the planner can tell whether a partial index applies.
-- Locks: a shared lock on the table, which blocks no writer.
EXPLAIN (COSTS OFF)
SELECT due."event_type"
FROM "outbox_event" AS due
WHERE due."status" = 'NEW' AND due."available_at" <= @now
ORDER BY due."available_at", due."event_id"
LIMIT 100;
