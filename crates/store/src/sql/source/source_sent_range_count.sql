-- Purpose: counts the sent rows of a source table between two positions, and says whether further rows there are pending.
-- Needs: source_table
-- Locks: none.
-- Index: the one on @position.
SELECT COUNT(*) AS sent,
    EXISTS (SELECT 1 FROM "configured_source_table" AS @source WHERE @is_rarely_pending AND @is_in_position_range) AS has_unsent
FROM "configured_source_table" AS @source
WHERE @is_sent_at_position AND @is_in_position_range;
