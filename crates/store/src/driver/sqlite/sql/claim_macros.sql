-- Purpose: SQLite's spellings of the claim macros.
-- Why: claims need no bookmark, because an index keeps no entries for claimed rows.

-- @define place
NULL
