-- Purpose: the UPDATE triggers of one table. The server shows them only to an account with the TRIGGER privilege.
-- Locks: none.
SELECT CAST(TRIGGER_NAME AS CHAR) AS name,
    CAST(COALESCE(ACTION_STATEMENT, '') AS CHAR) AS body
FROM information_schema.TRIGGERS
WHERE EVENT_OBJECT_SCHEMA = COALESCE(?, DATABASE())
    AND EVENT_OBJECT_TABLE = ?
    AND EVENT_MANIPULATION = 'UPDATE';
