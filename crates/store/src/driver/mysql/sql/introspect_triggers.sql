-- Purpose: counts the triggers on a table that this account can see.
-- Locks: none.
SELECT CAST(COUNT(*) AS CHAR)
FROM information_schema.TRIGGERS
WHERE EVENT_OBJECT_SCHEMA = COALESCE(?, DATABASE())
    AND EVENT_OBJECT_TABLE = ?;
