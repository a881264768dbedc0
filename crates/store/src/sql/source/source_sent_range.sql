-- Purpose: lists the first sent rows of a source table between two positions. source_read_listed.sql then reads them.
-- Needs: source_table
-- Locks: none.
-- Index: the one on @position, in order.
SELECT @source_id AS event_id, @text(@position) AS position_text
FROM "configured_source_table" AS @source
WHERE @is_sent_at_position AND @is_in_position_range
ORDER BY @position_ascending
LIMIT :limit;
