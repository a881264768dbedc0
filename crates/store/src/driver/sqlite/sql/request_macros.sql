-- Purpose: SQLite's spellings of the macros for idempotent requests.

-- @define where_oldest_requests(spent)
WHERE rowid IN (SELECT rowid FROM "consign_idempotency" WHERE @oldest_requests({spent}))
