-- Purpose: returns all process entries that have not expired.
-- Locks: none.
-- Index: primary key, in order.
SELECT "subject" AS subject,
    "facts" AS facts
FROM "consign_process"
WHERE "held_until" > @utc_now
ORDER BY "subject"
LIMIT :limit;
