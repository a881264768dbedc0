-- Purpose: checks a configured SQL expression without evaluating it, and tells whether its type needs a cast to be read.
-- Needs: source_table
-- Locks: none.
-- Index: none; it reads no row.
-- Why: a WHERE clause rejects aggregate, window and set-returning functions, which would mix up the rows of a read.
SELECT @integer(CASE WHEN @needs_cast((SELECT @expression FROM "configured_source_table" AS @source LIMIT 0)) THEN 1 ELSE 0 END) AS needs_cast,
    (SELECT 1 FROM "configured_source_table" AS @source WHERE 1 = 0 AND @expression IS NULL) AS checked;
