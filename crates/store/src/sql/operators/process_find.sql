-- Purpose: returns the facts of the live entries whose subject matches a pattern. It can read the table of another schema.
-- Locks: none.
-- Index: none; the table has about one row per running process.
SELECT "facts" AS facts
FROM "consign_process"
WHERE "subject" LIKE :pattern
    AND "held_until" > @utc_now;
