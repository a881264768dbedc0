-- Purpose: returns all process entries that have not expired.
-- Locks: none.
-- Index: primary key, in order.
-- Guards: the states of continuous verification are large, and verification_select.sql reads them.
SELECT "subject" AS subject,
    "facts" AS facts
FROM "consign_process"
WHERE "held_until" > @utc_now
    AND "subject" NOT LIKE 'verification %'
ORDER BY "subject"
LIMIT :limit;
