-- Purpose: tells an idle relay whether an append-only table has any row.
-- Needs: append_only_table
-- Locks: none. It has no parameters, so that it can run outside a transaction.
-- Index: the first entry of the key on the id. ORDER BY keeps the planner on that index, where deleted rows cost least.
SELECT 1 AS found
FROM @intake_table
ORDER BY intake."event_id"
LIMIT 1;
