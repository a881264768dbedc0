-- Purpose: returns the position of the last sent row of a source table, for continuous verification.
-- Needs: source_table
-- Locks: none.
-- Index: the one on @position, backwards past the pending rows.
-- Guards: a row from the distant future would move the cursor past all others. A day allows for a producer's time zone.
SELECT @source_id AS event_id, @text(@position) AS position_text
FROM "configured_source_table" AS @source
WHERE @is_sent_at_position AND @usable_id(@id_value) AND @position IS NOT NULL
    AND COALESCE(@position_time <= @after(@now, 86400000000), TRUE)
ORDER BY @position_descending
LIMIT 1;
