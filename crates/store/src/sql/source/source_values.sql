-- Purpose: counts the rows of a table by their values in the columns that may be its sent marker, for `consign init`.
-- Needs: source_table
-- Locks: none.
-- Index: none; it reads until :depth rows have passed the filters.
SELECT @value_aliases, COUNT(*) AS counted
FROM (SELECT @value_columns FROM "configured_source_table" AS @source WHERE @passes_filters LIMIT :depth) AS sampled
GROUP BY @value_aliases
ORDER BY counted DESC
LIMIT :limit;
