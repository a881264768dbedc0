-- Purpose: like source_ids.sql, among the newest rows of a source table, if no index finds the rows with that state.
-- Needs: source_table
-- Locks: none.
-- Index: the last LIMIT entries of the one on @position.
SELECT newest.event_id AS event_id
FROM (
    SELECT @source_id AS event_id,
        CASE WHEN @has_state
            AND @usable_id(@id_value) THEN 1 ELSE 0 END AS is_found
    FROM "configured_source_table" AS @source
    WHERE @position IS NOT NULL
    ORDER BY @position DESC
    LIMIT :limit
) AS newest
WHERE newest.is_found = 1;
