-- Purpose: returns a row if a migration can add the trigger of wake_trigger.sql to this table.
-- Locks: none.
SELECT 1 AS found WHERE @can_add_wake_trigger(to_regclass(:table));
