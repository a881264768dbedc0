-- Purpose: returns how long the first due rows of a source table have been waiting at most.
-- Needs: source_table
-- Locks: none.
-- Index: that of source_read.sql.
SELECT MAX(waiting.age_micros) AS age_micros
FROM (
    SELECT @micros_between(COALESCE(@available_at, @created_at), @now) AS age_micros
    FROM @searched_table
    WHERE @is_next
    ORDER BY @sample_order
    LIMIT :limit
) AS waiting;
