-- Purpose: returns the highest id among the sent rows of a source table whose ids the database numbers.
-- Needs: source_table
-- Locks: none.
-- Index: the key on the id, backwards past the pending rows. COALESCE keeps the planner from sorting all sent rows instead.
SELECT @text(@id_value) AS highest
FROM @source_table
WHERE COALESCE(@is_sent, FALSE)
ORDER BY @id_value DESC
LIMIT 1;
