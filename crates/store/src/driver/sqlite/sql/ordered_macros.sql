-- Purpose: SQLite's spellings of the macros for ordered claims.

-- @define union_branch
SELECT * FROM
-- @define and_has_id
