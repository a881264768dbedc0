-- Purpose: returns what the server calls itself, and how many connections it admits.
-- Locks: none.
SELECT CAST(CONCAT(VERSION(), ' ', @@version_comment) AS CHAR) AS product,
    CAST(@@max_connections AS SIGNED) AS connections_max;
