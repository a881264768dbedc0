-- Purpose: returns whether the server rejects the writes of ordinary accounts, as a replica or a fenced primary does.
-- Locks: none.
-- Why: super_read_only implies read_only. Servers show these settings as numbers or as words.
SELECT CAST(
    CAST(@@GLOBAL.read_only AS CHAR) NOT IN ('0', 'OFF') OR CAST(@@GLOBAL.innodb_read_only AS CHAR) NOT IN ('0', 'OFF')
    AS SIGNED) AS is_read_only;
