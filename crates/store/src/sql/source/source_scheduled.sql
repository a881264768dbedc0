-- Purpose: like blocker_sample.sql, for the pending rows of a source table.
-- Needs: source_table
-- Locks: none.
-- Index: at most LIMIT entries of the index of the pending rows.
SELECT @source_id AS event_id,
    @text(@aggregate_id) AS aggregate_id,
    @text(@aggregate_type) AS aggregate_type,
-- ? available_at: @printed(@available_at) AS due_at,
-- ? !available_at: NULL AS due_at,
    @is_due_or_young AS is_ready,
    FALSE AS has_attempts,
    NULL AS last_error
FROM @searched_table
WHERE @is_unsent
ORDER BY @sample_order
LIMIT :limit;
