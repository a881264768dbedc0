-- Purpose: returns the last pending row of a source table up to a position, and the number of such rows.
-- Needs: source_table
-- Locks: none.
-- Index: the one by which the relay finds pending rows.
SELECT @source_id AS event_id, @text(@position) AS position_text, COUNT(*) OVER () AS unsent
FROM "configured_source_table" AS @source
WHERE @is_rarely_pending AND @is_in_position_range
ORDER BY @position_descending
LIMIT 1;
