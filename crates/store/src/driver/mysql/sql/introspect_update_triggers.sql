-- Purpose: lists a table's UPDATE triggers. They are visible only to accounts with the TRIGGER privilege.
-- Locks: none.
SELECT CAST(TRIGGER_NAME AS CHAR) AS name,
    CAST(COALESCE(ACTION_STATEMENT, '') AS CHAR) AS body
FROM information_schema.TRIGGERS
WHERE EVENT_OBJECT_SCHEMA = COALESCE(:schema, DATABASE())
    AND EVENT_OBJECT_TABLE = :name
    AND EVENT_MANIPULATION = 'UPDATE';
