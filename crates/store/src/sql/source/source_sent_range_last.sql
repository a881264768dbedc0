-- Purpose: returns the last sent row of a source table up to a position, before the first round of a verification.
-- Needs: source_table
-- Locks: none.
-- Index: the one on @position, backwards past the pending rows.
SELECT @source_id AS event_id, @text(@position) AS position_text
FROM "configured_source_table" AS @source
WHERE @is_sent_at_position AND @is_in_position_range
ORDER BY @position_descending
LIMIT 1;
