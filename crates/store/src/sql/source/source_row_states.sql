-- Purpose: returns the state of the listed rows of a source table, before their copies are retried.
-- Needs: source_table
-- Locks: none.
-- Index: the key on the id.
-- Why: `row_state` is 0 for a pending row that is due, 1 for a scheduled one, 2 for a failed one, and otherwise 3.
SELECT @source_id AS event_id,
    CASE WHEN @is_pending AND @is_scheduled_now THEN 0 WHEN @is_pending THEN 1 WHEN @is_failed THEN 2 ELSE 3 END AS row_state,
    @micros_between(@now, @available_at) AS wait_micros
FROM @source_table
WHERE @is_listed;
