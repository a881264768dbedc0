-- Purpose: returns the server's version. It must also work on servers that consign does not support.
-- Locks: none.
SELECT VERSION();
